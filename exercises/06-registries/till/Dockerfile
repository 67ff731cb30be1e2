FROM busybox:1.38
COPY prices /
COPY rules /
COPY page /
USER 1000
CMD ["cat", "/prices"]
