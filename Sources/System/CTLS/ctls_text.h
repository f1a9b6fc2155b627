#ifndef MARTLET_CTLS_TEXT_H
#define MARTLET_CTLS_TEXT_H

#include <openssl/bio.h>

/// Frees the memory buffer `output`, and returns a copy of its text if `is_written` is set. Otherwise returns null.
char *ctls_take_text(BIO *output, int is_written);

#endif
