"""A FastAPI app for uvicorn, with a coroutine that hands over fast."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from fastapi import FastAPI
from idle import NAME, wait_in_coroutine
from redleader_client import async_while_leading


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with async_while_leading(NAME, wait_in_coroutine, fast_handover=True):
        yield


app = FastAPI(lifespan=lifespan)


@app.get("/ready")
async def ready() -> None:
    pass
