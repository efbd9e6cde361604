// Package tls implements "novaplan tls": a fleet's certificate authority and its certificates. NewCommand lists the
// subcommands.
package tls
