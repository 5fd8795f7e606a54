/* SPDX-License-Identifier: Apache-2.0 */
/* The program in each container of the comparison with Docker. It decides nothing: it connects to the test at
 * TEST_ADDRESS and TEST_PORT, and makes the system calls that the test asks for (probes.py).
 *
 * A request is a line of words with tabs between them. A response is a line: "=" and the result in
 * hexadecimal, or "!" and an errno. The line "S" and a number reports a signal. */
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#ifndef TEST_ADDRESS /* images.py defines both. These are for the linter. */
#define TEST_ADDRESS "127.0.0.1"
#define TEST_PORT    0
#endif

#define WORDS_MAX    5
#define TEXT_MAX     65536
#define ATTEMPTS_MAX 300

static int test_fd;
static char **arguments, **variables;
static volatile sig_atomic_t ignores_signals;

struct listener {
    int fd, type;
    char *answer;
};

static int number(const char *text)
{
    return (int)strtol(text, NULL, 10);
}

static void on_signal(int signal_number)
{
    const char line[] = {'S', (char)('0' + signal_number / 10), (char)('0' + signal_number % 10), '\n'};

    if (write(test_fd, line, sizeof line) < 0 || !ignores_signals)
        _exit(0);
}

/* ---- requests: each prints its result, and returns -1 with errno if it fails ---- */

static int print_list(char **texts, FILE *result)
{
    for (; *texts != NULL; texts++)
        fprintf(result, "%s%c", *texts, '\0');
    return 0;
}

static int copy(int fd, FILE *result)
{
    char buffer[4096];
    ssize_t size;

    while ((size = read(fd, buffer, sizeof buffer)) > 0)
        fwrite(buffer, 1, (size_t)size, result);
    close(fd);
    return (int)size;
}

static int do_arguments(char **words, FILE *result)
{
    return print_list(arguments, result);
}

static int do_variables(char **words, FILE *result)
{
    return print_list(variables, result);
}

/* PATH: a file's content, or a directory's entries. */
static int do_read(char **words, FILE *result)
{
    DIR *directory = opendir(words[1]);

    if (directory == NULL) {
        const int fd = open(words[1], O_RDONLY | O_CLOEXEC);

        return fd < 0 ? -1 : copy(fd, result);
    }
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;)
        fprintf(result, "%s%c", entry->d_name, '\0');
    return closedir(directory);
}

/* PATH LINE */
static int do_append(char **words, FILE *result)
{
    const int fd = open(words[1], O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);

    return fd < 0 || dprintf(fd, "%s\n", words[2]) < 0 ? -1 : close(fd);
}

/* PATH */
static int do_stat(char **words, FILE *result)
{
    struct stat st;

    return stat(words[1], &st) < 0 ? -1 : fprintf(result, "%u:%u %o", st.st_uid, st.st_gid, st.st_mode);
}

/* PATH */
static int do_readlink(char **words, FILE *result)
{
    char target[4096];
    const ssize_t size = readlink(words[1], target, sizeof target);

    return size < 0 ? -1 : fprintf(result, "%.*s", (int)size, target);
}

/* FD LINE */
static int do_say(char **words, FILE *result)
{
    return dprintf(number(words[1]), "%s\n", words[2]);
}

static struct addrinfo *resolve(const char *name, const char *port, const char *protocol)
{
    const struct addrinfo hints = {.ai_socktype = strcmp(protocol, "udp") == 0 ? SOCK_DGRAM : SOCK_STREAM};
    struct addrinfo *found;

    if (getaddrinfo(name, port, &hints, &found) == 0)
        return found;
    errno = ENOENT;
    return NULL;
}

static void *serve(void *data)
{
    const struct listener *listener = data;

    for (;;) {
        struct sockaddr_storage peer;
        socklen_t size = sizeof peer;
        char byte;

        if (listener->type == SOCK_STREAM) {
            const int fd = accept(listener->fd, NULL, NULL);

            send(fd, listener->answer, strlen(listener->answer), MSG_NOSIGNAL);
            close(fd);
        } else if (recvfrom(listener->fd, &byte, 1, 0, (struct sockaddr *)&peer, &size) >= 0) {
            sendto(listener->fd, listener->answer, strlen(listener->answer), 0, (struct sockaddr *)&peer,
                   size);
        }
    }
    return NULL;
}

/* ADDRESS PORT PROTOCOL ANSWER */
static int do_listen(char **words, FILE *result)
{
    const struct addrinfo *own = resolve(words[1], words[2], words[3]);
    const int fd = own != NULL ? socket(own->ai_family, own->ai_socktype, 0) : -1;
    struct listener *listener;
    pthread_t thread;

    if (fd < 0 || bind(fd, own->ai_addr, own->ai_addrlen) < 0 ||
        (own->ai_socktype == SOCK_STREAM && listen(fd, SOMAXCONN) < 0))
        return -1;
    listener = malloc(sizeof *listener);
    if (listener == NULL)
        abort();
    *listener = (struct listener){fd, own->ai_socktype, strdup(words[4])};
    errno = pthread_create(&thread, NULL, serve, listener);
    return errno != 0 ? -1 : 0;
}

/* NAME PORT PROTOCOL SECONDS: the answer. Like most clients, it tries each address of the name once. */
static int do_reach(char **words, FILE *result)
{
    const struct timeval timeout = {.tv_sec = number(words[4])};
    char answer[256];
    ssize_t size = -1;

    for (const struct addrinfo *peer = resolve(words[1], words[2], words[3]); peer != NULL && size < 0;
         peer = peer->ai_next) {
        const int fd = socket(peer->ai_family, peer->ai_socktype, 0);

        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        if (connect(fd, peer->ai_addr, peer->ai_addrlen) == 0 &&
            (peer->ai_socktype == SOCK_STREAM || write(fd, "?", 1) == 1))
            size = read(fd, answer, sizeof answer);
        close(fd);
    }
    return size < 0 ? -1 : fprintf(result, "%.*s", (int)size, answer);
}

/* NAME: its first address. */
static int do_resolve(char **words, FILE *result)
{
    const struct addrinfo *found = resolve(words[1], NULL, "tcp");
    char text[NI_MAXHOST];

    if (found == NULL ||
        getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) != 0)
        return -1;
    return fputs(text, result);
}

static int do_ignore_signals(char **words, FILE *result)
{
    ignores_signals = 1;
    return 0;
}

/* STATUS */
static int do_exit(char **words, FILE *result)
{
    _exit(number(words[1]));
}

static const struct {
    const char *name;
    int (*run)(char **words, FILE *result);
} requests[] = {
    {"arguments", do_arguments},
    {"variables", do_variables},
    {"read", do_read},
    {"append", do_append},
    {"stat", do_stat},
    {"readlink", do_readlink},
    {"say", do_say},
    {"listen", do_listen},
    {"reach", do_reach},
    {"resolve", do_resolve},
    {"exit", do_exit},
    {"ignore-signals", do_ignore_signals},
};

/* ---- the connection ---- */

static void respond(char *line)
{
    static char bytes[TEXT_MAX], response[2 * TEXT_MAX + 2] = "=";
    FILE *result = fmemopen(bytes, sizeof bytes, "w");
    char *words[WORDS_MAX];
    size_t size;
    int error = ENOSYS;

    for (size_t i = 0; i < WORDS_MAX; i++)
        words[i] = strsep(&line, "\t\n");
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++)
        if (strcmp(requests[i].name, words[0]) == 0)
            error = requests[i].run(words, result) < 0 ? errno : 0;
    fflush(result);
    size = (size_t)ftell(result);
    fclose(result);
    for (size_t i = 0; i < size; i++)
        snprintf(response + 1 + 2 * i, 3, "%02x", (unsigned char)bytes[i]);
    response[1 + 2 * size] = '\n';
    if (error != 0)
        dprintf(test_fd, "!%d\n", error);
    else if (write(test_fd, response, 2 * size + 2) < 0)
        _exit(EXIT_FAILURE);
}

static int connect_to_test(void)
{
    const struct sockaddr_in test = {
        .sin_family = AF_INET, .sin_port = htons(TEST_PORT), .sin_addr.s_addr = inet_addr(TEST_ADDRESS)};

    for (int i = 0; i < ATTEMPTS_MAX; i++) {
        const int fd = socket(AF_INET, SOCK_STREAM, 0);

        if (connect(fd, (const struct sockaddr *)&test, sizeof test) == 0) {
            setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
            return fd;
        }
        close(fd);
        usleep(100000);
    }
    perror("probe: cannot connect to the test");
    _exit(EXIT_FAILURE);
}

int main(int argc, char **argv, char **envp)
{
    static const int signals[] = {SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGTERM, SIGWINCH};
    static char line[TEXT_MAX];
    FILE *input;

    arguments = argv;
    variables = envp;
    test_fd = connect_to_test();
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
        sigaction(signals[i], &(struct sigaction){.sa_handler = on_signal, .sa_flags = SA_RESTART}, NULL);
    input = fdopen(test_fd, "r");
    while (input != NULL && fgets(line, sizeof line, input) != NULL)
        respond(line);
    return EXIT_FAILURE;
}
