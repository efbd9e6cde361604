// Package token implements "novaplan token": creating, listing and revoking API tokens. NewCommand lists the
// subcommands.
package token
