FROM python:3.13-slim
WORKDIR /app
COPY requirements.txt ./
RUN pip install --no-cache-dir -r requirements.txt
COPY *.py ./
# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 1000
CMD ["python3", "schedule.py"]
