FROM python:3.15-slim
WORKDIR /app
COPY requirements.txt ./
# redleader-client is not on PyPI, so build its wheel into this directory first.
COPY wheels/ wheels/
RUN pip install --no-cache-dir -r requirements.txt wheels/*.whl
COPY *.py ./
# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 1000
CMD ["python3", "schedule.py"]
