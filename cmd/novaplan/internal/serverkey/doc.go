// Package serverkey implements "novaplan server key": creating, listing and rotating the key that seals secrets.
// NewCommand lists the subcommands.
package serverkey
