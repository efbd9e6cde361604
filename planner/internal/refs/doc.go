// Package refs answers questions about the addresses in a spec: which ones it declares, which ones an instance refers
// to, and where its moved blocks lead.
package refs
