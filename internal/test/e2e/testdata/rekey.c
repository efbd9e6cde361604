// GnuTLS changes the key of a TLS 1.3 session after 2^24 records. Preloaded into QEMU, this does so after 4,096.
#include <dlfcn.h>
#include <stdio.h>
#include <sys/types.h>

enum { records_per_key = 4096, tls13 = 5, try_again = -28 };

static ssize_t (*send_record)(void *, const void *, size_t);
static int (*version_of)(void *);
static int (*state_of)(void *, unsigned, void *, void *, void *, unsigned char *);
static int (*update_key)(void *, unsigned);

static unsigned long long records_sent(void *session) {
  unsigned char sequence[8] = {0};
  unsigned long long n = 0;
  state_of(session, 0, NULL, NULL, NULL, sequence);
  for (int i = 0; i < 8; i++) n = n << 8 | sequence[i];
  return n;
}

ssize_t gnutls_record_send(void *session, const void *data, size_t length) {
  if (!send_record) {
    void *gnutls = dlopen("libgnutls.so.30", RTLD_NOW);
    version_of = dlsym(gnutls, "gnutls_protocol_get_version");
    state_of = dlsym(gnutls, "gnutls_record_get_state");
    update_key = dlsym(gnutls, "gnutls_session_key_update");
    send_record = dlsym(gnutls, "gnutls_record_send");
  }
  ssize_t result = send_record(session, data, length);
  if (result > 0 && version_of(session) == tls13 && records_sent(session) >= records_per_key) {
    while (update_key(session, 0) == try_again) continue;
    fputs("the key changes\n", stderr);
  }
  return result;
}
