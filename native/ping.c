/*
 * The accept loop that answers Docker's `/_ping` (labkit/daemon/labkitd/early_ping.py).
 *
 * It is C so that it runs without Python's global interpreter lock, which a busy event loop holds.
 * Requests are only peeked at (MSG_PEEK), so any other request stays unread for the real server.
 */
#include "core.h"

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { HEAD_MAX = 16384, RESPONSE_MAX = 1024, ACCEPT_RETRY_MS = 100 };
enum outcome { KEEP, CLOSE, PASS_ON };

static bool skip(const char **at, const char *prefix) {
    if (strncmp(*at, prefix, strlen(prefix)) != 0)
        return false;
    *at += strlen(prefix);
    return true;
}

static bool is_ping(const char *request) {
    if (!skip(&request, "GET /_ping") && !skip(&request, "HEAD /_ping"))
        return false;
    if (*request == '?')
        request += strcspn(request, " \r\n");
    return skip(&request, " HTTP/1.1\r\n");
}

/* Sends `response` with the current time as the value of its Date header. */
static bool send_dated(int fd, const char *response) {
    char date[64], text[RESPONSE_MAX];
    struct tm utc;
    time_t now = time(NULL);
    const char *value = strstr(response, "\r\nDate: ");
    if (value == NULL || !skip(&value, "\r\nDate: ") || gmtime_r(&now, &utc) == NULL)
        return false;
    /* The daemon never sets LC_TIME, so the names are English. */
    strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT", &utc);
    int size = snprintf(text, sizeof text, "%.*s%s%s", (int)(value - response), response, date,
                        value + strcspn(value, "\r"));
    return size > 0 && size < RESPONSE_MAX && send(fd, text, (size_t)size, MSG_NOSIGNAL) == size;
}

static enum outcome answer(int fd, const char *const responses[]) {
    char request[HEAD_MAX + 1];
    ssize_t size = recv(fd, request, HEAD_MAX, MSG_PEEK);
    if (size <= 0)
        return size < 0 && (errno == EAGAIN || errno == EINTR) ? KEEP : CLOSE;
    request[size] = '\0';
    char *end = strstr(request, "\r\n\r\n");
    if (end == NULL || !is_ping(request))
        return PASS_ON;
    *end = '\0';
    bool closes = strcasestr(request, "\r\nconnection: close") != NULL;
    const char *response = responses[(request[0] == 'H') * 2 + closes];
    size = end + 4 - request;
    if (recv(fd, request, (size_t)size, 0) != size || !send_dated(fd, response))
        return CLOSE;
    return closes ? CLOSE : KEEP;
}

static void accept_from(int listener, struct lk_sockets *sockets) {
    int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0)
        sockets->items[sockets->count++] = (struct lk_socket){fd, listener};
    else if (errno != EAGAIN && errno != ECONNABORTED)
        poll(NULL, 0, ACCEPT_RETRY_MS); /* out of descriptors: the listener stays readable */
}

/* Keeps the order, so that the oldest connection is served first. */
static struct lk_socket take(struct lk_sockets *sockets, size_t index) {
    struct lk_socket *item = &sockets->items[index], taken = *item;
    memmove(item, item + 1, (--sockets->count - index) * sizeof *item);
    return taken;
}

int lk_answer_pings(int stop, struct lk_sockets *sockets, const char *const responses[],
                    struct lk_socket *passed) {
    for (;;) {
        struct pollfd watched[LK_SOCKETS_MAX + 1];
        size_t count = sockets->count;
        for (size_t i = 0; i < count; i++)
            watched[i] = (struct pollfd){sockets->items[i].fd, POLLIN, 0};
        watched[count] = (struct pollfd){stop, POLLIN, 0};
        if (poll(watched, count + 1, -1) < 0) {
            if (errno != EINTR)
                poll(NULL, 0, ACCEPT_RETRY_MS); /* out of memory: retry */
            continue;
        }
        if (watched[count].revents != 0)
            return 0;
        for (size_t i = 0, removed = 0; i < count; i++) {
            size_t index = i - removed;
            struct lk_socket item = sockets->items[index];
            enum outcome outcome = KEEP;
            if (item.listener < 0) {
                if (watched[i].revents != 0 && sockets->count < LK_SOCKETS_MAX)
                    accept_from(item.fd, sockets);
            } else if (sockets->count == LK_SOCKETS_MAX) {
                outcome = PASS_ON; /* make room: the real server answers pings too */
            } else if (watched[i].revents != 0) {
                outcome = answer(item.fd, responses);
            }
            if (outcome == PASS_ON) {
                *passed = take(sockets, index);
                return 1;
            }
            if (outcome == CLOSE) {
                close(take(sockets, index).fd);
                removed++;
            }
        }
    }
}
