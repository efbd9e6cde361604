// Package auth identifies the caller of a request and their role, by token, by client certificate, or by the process at
// the other end of a unix socket. Begin at Authenticator.Authenticate.
//
// A token has the form np_<id>_<secret>. The record stores only the SHA-256 of the secret; the secret is long and
// random, so no slower hash is needed. Neither secrets nor headers are ever logged.
//
// Browsers exchange a token, a certificate or a one-time link for a session, which they prove with a cookie. Because
// they send cookies and certificates unasked, CheckOrigin guards their requests.
package auth
