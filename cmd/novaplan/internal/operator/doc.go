// Package operator implements "novaplan operator": raft members, archives of the record and their drills, settings, and
// debug bundles. NewCommand lists the subcommands.
package operator
