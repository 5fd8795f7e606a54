/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes whole files. */
#pragma once

#include <stddef.h>
#include <sys/types.h>

enum file_read_flags {
    FILE_NO_LINK = 1 << 0, /* -ELOOP if the last part of the path is a symbolic link. */
    FILE_REGULAR = 1 << 1, /* -EINVAL unless it is a regular file. Does not wait for the writer of a FIFO. */
};

/* Reads until 'bytes' is full or the input ends. Returns the number of bytes, or a negative errno. */
ssize_t file_read_all(int fd, void *bytes, size_t size);

/* Read a whole file, and add a NUL that '*ret_size' does not count. 'ret_size' may be NULL. The caller owns
 * '*ret', and no other copy is left in memory. -EFBIG: the file has more than 'size_max' bytes. */
int file_read(const char *path, size_t size_max, char **ret, size_t *ret_size);
int file_read_at(int directory_fd, const char *path, enum file_read_flags flags, size_t size_max, char **ret,
                 size_t *ret_size);
int file_read_fd(int fd, size_t size_max, char **ret, size_t *ret_size);

/* Read as much of a file as fits into 'text' with a NUL. Return the number of bytes. After an error they
 * return a negative errno, and 'text' is empty. */
ssize_t file_read_head(const char *path, char *text, size_t capacity);
ssize_t file_read_head_at(int directory_fd, const char *path, enum file_read_flags flags, char *text,
                          size_t capacity);

/* Writes all bytes, in as many calls as necessary. */
int file_write_all(int fd, const void *bytes, size_t size);

/* Creates a directory that everybody may read, whatever the umask. It may exist already. */
int file_make_directory(const char *path);

/* Replaces a file in an open directory atomically. After a crash at any time, the file has either the old or
 * the new content. After a return of 0 it has the new one, even after a power cut. Uses 'name'.new for this,
 * and removes that file after an error. 'mode' counts whatever the umask. */
int file_replace(int directory_fd, const char *name, const void *bytes, size_t size, mode_t mode);
