/* The program in a pod's sandbox: it holds the namespaces that the pod's containers share.
 *
 * If they also share a PID namespace, this program is their init and reaps zombies. */
#include <signal.h>
#include <unistd.h>

static void exit_on_signal(int number) {
    (void)number;
    _exit(0);
}

int main(void) {
    /* The init of a PID namespace receives SIGTERM only if it has a handler (pid_namespaces(7)). */
    struct sigaction end = {.sa_handler = exit_on_signal};
    /* With SA_NOCLDWAIT, exited children never become zombies, so no wait loop is needed. */
    struct sigaction children = {.sa_handler = SIG_DFL, .sa_flags = SA_NOCLDWAIT};

    if (sigaction(SIGTERM, &end, NULL) || sigaction(SIGINT, &end, NULL) ||
        sigaction(SIGCHLD, &children, NULL))
        return 1;
    for (;;)
        pause();
}
