/*
 * Conversion of json-file records to the frames of Docker's log stream, one block at a time.
 *
 * A record is `{"log":"TEXT","stream":"stdout","time":"…Z"}` with the keys in this order, as log.c
 * and Docker's driver write it. A frame is never longer than its record, so the output fits in a
 * buffer of the block's size.
 */
#include "core.h"

#include <stdbool.h>
#include <string.h>

static const char TEXT_BEGIN[] = "{\"log\":\"";
static const char STREAM_BEGIN[] = "\",\"stream\":\"std";
static const char TIME_BEGIN[] = "\",\"time\":\"";
/* Sizes in bytes: a frame's header, "2024-05-01T10:00:00", the nanoseconds, and a whole timestamp
 * with its ".", "Z" and trailing space. */
enum { FRAME = 8, SECOND = 19, FRACTION = 9, STAMP = SECOND + 1 + FRACTION + 2 };

static bool starts_with(const char *at, const char *end, const char *prefix, size_t size) {
    return (size_t)(end - at) >= size && memcmp(at, prefix, size) == 0;
}

static int hex_digit(char digit) {
    if (digit >= '0' && digit <= '9')
        return digit - '0';
    /* In ASCII this bit makes a letter lower case. */
    digit |= 0x20;
    return digit >= 'a' && digit <= 'f' ? digit - 'a' + 10 : -1;
}

/* Returns the value of the \uXXXX escape whose four digits begin at `at`, or -1. */
static int code_unit(const char *at, const char *end) {
    int value = 0;
    if (end - at < 4)
        return -1;
    for (int i = 0; i < 4; i++) {
        const int digit = hex_digit(at[i]);
        if (digit < 0)
            return -1;
        value = value * 16 + digit;
    }
    return value;
}

static char *put_utf8(char *out, uint32_t code) {
    if (code < 0x80) {
        *out++ = (char)code;
    } else if (code < 0x800) {
        *out++ = (char)(0xc0 | code >> 6);
        *out++ = (char)(0x80 | (code & 0x3f));
    } else if (code < 0x10000) {
        *out++ = (char)(0xe0 | code >> 12);
        *out++ = (char)(0x80 | (code >> 6 & 0x3f));
        *out++ = (char)(0x80 | (code & 0x3f));
    } else {
        *out++ = (char)(0xf0 | code >> 18);
        *out++ = (char)(0x80 | (code >> 12 & 0x3f));
        *out++ = (char)(0x80 | (code >> 6 & 0x3f));
        *out++ = (char)(0x80 | (code & 0x3f));
    }
    return out;
}

/* Decodes the escape at *at (after its backslash). Returns false if it is invalid. */
static bool unescape(const char **at, const char *end, char **out) {
    static const char from[] = "\"\\/nrtbf", to[] = "\"\\/\n\r\t\b\f";
    if (*at == end)
        return false;
    const char letter = *(*at)++;
    if (letter != 'u') {
        const char *match = memchr(from, letter, sizeof from - 1);
        if (match == NULL)
            return false;
        *(*out)++ = to[match - from];
        return true;
    }
    const int unit = code_unit(*at, end);
    if (unit < 0)
        return false;
    *at += 4;
    uint32_t code = (uint32_t)unit;
    /* JSON writes a code point above U+FFFF as a UTF-16 surrogate pair (RFC 8259, section 7). An
     * unpaired surrogate becomes U+FFFD, as in Go's decoder. */
    if (code >= 0xd800 && code < 0xdc00 && starts_with(*at, end, "\\u", 2)) {
        const int low = code_unit(*at + 2, end);
        if (low >= 0xdc00 && low < 0xe000) {
            code = 0x10000 + ((code - 0xd800) << 10) + ((uint32_t)low - 0xdc00);
            *at += 6;
        }
    }
    *out = put_utf8(*out, code >= 0xd800 && code < 0xe000 ? 0xfffd : code);
    return true;
}

/* Decodes the text from *at to its closing quote. Returns the end of the output, or NULL. */
static char *decode_text(const char **at, const char *end, char *out) {
    const char *quote = memchr(*at, '"', (size_t)(end - *at));
    while (quote != NULL) {
        const char *escape = memchr(*at, '\\', (size_t)(quote - *at));
        const char *stop = escape != NULL ? escape : quote;
        memmove(out, *at, (size_t)(stop - *at));
        out += stop - *at;
        *at = stop;
        if (escape == NULL)
            return out;
        ++*at;
        if (!unescape(at, end, &out))
            return NULL;
        if (*at > quote) /* the quote was escaped */
            quote = memchr(*at, '"', (size_t)(end - *at));
    }
    return NULL;
}

/* Writes `2024-05-01T10:00:00.5Z` with all nine digits and a space, as `docker logs -t` does. */
static bool put_timestamp(char *out, const char *at, const char *end) {
    if (end - at < SECOND + 1 || at[SECOND - 9] != 'T')
        return false;
    memcpy(out, at, SECOND);
    memcpy(out + SECOND, ".000000000Z ", 1 + FRACTION + 2);
    at += SECOND;
    if (*at == '.')
        for (int i = 1; i <= FRACTION && ++at < end && *at >= '0' && *at <= '9'; i++)
            out[SECOND + i] = *at;
    return true;
}

/* Converts one record, given without its newline. Returns the end of its frame (`out` itself if the
 * record is filtered out), or NULL if the record has another format. */
static char *frame(const char *at, const char *end, char *out, int flags) {
    char *const begin = out;
    const size_t stamp = flags & LK_FRAMES_TIMES ? STAMP : 0;
    const size_t head = sizeof TEXT_BEGIN - 1, middle = sizeof STREAM_BEGIN - 1;
    if ((size_t)(end - at) < head + stamp || !starts_with(at, end, TEXT_BEGIN, head))
        return NULL;
    char *text = out + (flags & LK_FRAMES_RAW ? 0 : FRAME) + stamp;
    at += head;
    /* The timestamp moves from behind the text to before it. A truncated record has none, and its
     * text would be written past the end of the buffer. */
    char *stop = decode_text(&at, end - stamp, text);
    if (stop == NULL || !starts_with(at, end, STREAM_BEGIN, middle) || at + middle == end)
        return NULL;
    const bool errors = at[middle] == 'e';
    if (!(flags & (errors ? LK_FRAMES_STDERR : LK_FRAMES_STDOUT)))
        return begin;
    at += middle + 3; /* "out" and "err" */
    if (flags & LK_FRAMES_TIMES) {
        const size_t size = sizeof TIME_BEGIN - 1;
        if (at > end || !starts_with(at, end, TIME_BEGIN, size) ||
            !put_timestamp(text - STAMP, at + size, end))
            return NULL;
        text -= STAMP;
    }
    if (!(flags & LK_FRAMES_RAW)) {
        const uint32_t size = (uint32_t)(stop - text);
        /* The Engine API's stream header: the stream (1 stdout, 2 stderr), three zeros, and the
         * size in big-endian order. */
        const unsigned char header[FRAME] = {
            errors ? 2 : 1,
            0,
            0,
            0,
            (unsigned char)(size >> 24),
            (unsigned char)(size >> 16),
            (unsigned char)(size >> 8),
            (unsigned char)size,
        };
        memcpy(begin, header, FRAME);
    }
    return stop;
}

size_t lk_log_frames(const char *block, size_t size, char *out, int flags, size_t *taken) {
    const char *at = block, *const end = block + size;
    char *const begin = out;
    const char *newline;
    while (at < end && (newline = memchr(at, '\n', (size_t)(end - at))) != NULL) {
        char *const next = frame(at, newline, out, flags);
        if (next == NULL)
            break;
        out = next;
        at = newline + 1;
    }
    *taken = (size_t)(at - block);
    return (size_t)(out - begin);
}
