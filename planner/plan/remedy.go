package plan

import "github.com/novaplan/novaplan/spec"

// Remedy is the advice of a [Message] in a form that a program can follow. Few messages have one.
type Remedy struct {
	Kind RemedyKind
	// Host, Path and MiB are the arguments of RemedyExtend.
	Host spec.Address
	Path string
	MiB  int64
}

// RemedyKind says what a [Remedy] asks for.
type RemedyKind string

// These are the kinds of remedies.
const (
	RemedyTakeover  RemedyKind = "takeover"   // run novaplan takeover
	RemedyExtend    RemedyKind = "extend"     // extend a logical volume with lvextend
	RemedyGrowFirst RemedyKind = "grow_first" // apply a disk's new size before its new pool
	RemedyUndelete  RemedyKind = "undelete"   // run novaplan undelete, and then apply
	RemedyFresh     RemedyKind = "fresh"      // apply with -fresh for the instance, which keeps its volumes
)
