#include <math.h>

/// Replaces `hypotf` in the release build of `martlet`. The static Swift runtime refers to that function, and the
/// current version of its symbol needs glibc 2.35 (decision 0302). The squares cannot overflow in double precision.
float __wrap_hypotf(float x, float y) {
    if (isinf(x) || isinf(y)) return INFINITY;
    return (float)sqrt((double)x * x + (double)y * y);
}
