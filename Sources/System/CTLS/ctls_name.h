#pragma once

#include <openssl/types.h>

/// Returns the name in RFC 2253 format, as Java prints it, or null on failure. Release it with `free`.
char *ctls_name_text(const X509_NAME *name);
