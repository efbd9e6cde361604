// Package config reads and checks server.hcl. Read returns a Config and all diagnostics at once. A new attribute needs
// a field in Config and a row in serverAttributes.
package config
