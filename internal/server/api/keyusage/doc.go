// Package keyusage finds out which keys the secrets of specs were sealed with. CheckSpec rejects secrets that can't be
// opened, and Count shows which keys the record still needs.
package keyusage
