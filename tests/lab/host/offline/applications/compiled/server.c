#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

int main(void) {
    static const char answer[] = "HTTP/1.0 200 OK\r\n\r\nA program alone answers";
    struct sockaddr_in here = {.sin_family = AF_INET, .sin_port = htons(8000)};
    char request[4096];
    int server = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(server, (struct sockaddr *)&here, sizeof here) || listen(server, 8)) return 1;
    for (;;) {
        int client = accept(server, 0, 0);
        if (client < 0 || read(client, request, sizeof request) < 0) continue;
        if (write(client, answer, strlen(answer)) < 0) return 1;
        shutdown(client, SHUT_WR);
        close(client);
    }
}
