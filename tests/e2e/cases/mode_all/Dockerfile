# The image of python_image.rs, which puts the manual's lines in place of the comment CLIENT.
# Like the official image, it runs as root.
FROM python:3.15-slim
WORKDIR /app
COPY requirements.txt ./
RUN pip install --no-cache-dir -r requirements.txt
# CLIENT
COPY . ./
CMD ["gunicorn", "myapp.wsgi", "--bind=:8080", "--workers=4"]
