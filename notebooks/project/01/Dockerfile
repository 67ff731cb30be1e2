FROM python:slim
RUN pip install flask
COPY app.py /app/
ENV GREETING="Good morning"
CMD ["python", "/app/app.py"]
