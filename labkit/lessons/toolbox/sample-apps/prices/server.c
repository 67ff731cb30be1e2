/* The bakery's price server. It answers every HTTP request with the price list.
 *
 * Compile it:  gcc -o server server.c
 * Start it:    ./server PORT
 */
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

static const char ANSWER[] = "HTTP/1.0 200 OK\r\n"
                             "Content-Type: text/plain\r\n"
                             "\r\n"
                             "bread 2.50\n"
                             "milk 1.20\n";

static volatile sig_atomic_t is_stopping;

static void stop(int number) {
    (void)number;
    is_stopping = 1;
}

static void answer(int client) {
    /* A client that sends nothing must not block the others for long. */
    struct timeval limit = {.tv_sec = 1};
    setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    char request[8192];
    if (recv(client, request, sizeof request, 0) > 0)
        send(client, ANSWER, sizeof ANSWER - 1, MSG_NOSIGNAL);
    close(client);
}

int main(int argc, char **argv) {
    int port = argc == 2 ? atoi(argv[1]) : 0;
    if (port < 1 || port > 65535) {
        fprintf(stderr, "usage: server PORT\n");
        return 2;
    }
    /* SIGTERM interrupts accept(), and the loop below ends. */
    struct sigaction action = {.sa_handler = stop};
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);

    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) {
        perror("cannot listen");
        return 1;
    }
    fprintf(stderr, "listening on port %d\n", port);
    while (!is_stopping) {
        int client = accept(listener, NULL, NULL);
        if (client >= 0)
            answer(client);
    }
    return 0;
}
