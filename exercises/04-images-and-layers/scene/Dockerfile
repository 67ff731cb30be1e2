# The images to examine, with deliberate mistakes. Solve the exercise without reading on.
FROM busybox
ARG SEED
RUN mkdir -p /srv /app && for n in 1 2 3 4 5 6; do echo "page $n" > /srv/page$n; done \
    && echo $SEED | md5sum | cut -c 1-16 > /app/token
RUN echo $SEED | sha1sum | cut -c 1-16 > /app/token && echo "menu of the week" > /srv/menu
ARG EDITION=1
RUN [ $EDITION = 1 ] || (echo "page with news" > /srv/page$((SEED % 6 + 1)) \
    && touch -t 202401010000 /srv/page$((SEED % 6 + 1)) /srv)
RUN head -c $((300000 + SEED % 1000)) /dev/zero > /app/cache && echo ready > /app/state
RUN rm /app/token /app/cache && echo "menu of today" > /srv/menu
WORKDIR /srv
CMD ["cat", "menu"]
