// Package transport implements a server's single TCP port, which member connections and the API share. Listen opens a
// Port, which routes each connection by the protocol that TLS negotiates (ALPN). Member protocols require a certificate
// of this fleet with the role server. The API accepts any certificate of the fleet, or none if the request has a token.
//
// Without certificates the port uses plain text and is restricted to loopback addresses. A member's connection then
// starts with a preamble whose first byte can't start an HTTP request.
//
// The accepting member sends one byte after the handshake, so that Dial returns only connections that both sides have
// accepted. In TLS 1.3 the client would otherwise learn of a refused certificate only on its first read.
package transport
