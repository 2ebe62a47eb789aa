"""The Python version of client.go, with one caller that keeps its connection."""

import itertools
import sys
import time

import requests  # type: ignore

url, longest = sys.argv[1], int(sys.argv[2])
session = requests.Session()
# Ignore any HTTP proxy in the environment.
session.trust_env = False
for number in itertools.count(1):
    size = 300_000 if number % 10 == 0 else 100
    name = f"python.kept-{number}-{time.time_ns() // 1000}"
    try:
        response = session.post(f"{url}/?ms={number * 7 % (longest + 1)}&id={name}", data=bytes(size), timeout=30)
        print(name, response.status_code, "" if response.text == f"{name} {size}" else repr(response.text), flush=True)
    except requests.RequestException as error:
        print(name, 0, repr(error), flush=True)
    time.sleep(0.02)
