// Package packed stores a series of Go values so that reading them is little more than reading the file. It exists
// because a plan on simulated hosts begins by loading all of them, and encoding/gob copies each text twice.
// Begin with NewWriter and NewReader.
//
// A stream is a series of frames, each with the lengths of its two sections: the values, and the contents of their
// byte slices. The texts and byte slices of a decoded value point into these sections, and keep them in memory.
//
// The first frame lists the fields of the type, and the later ones refer to a field by its place in that list. So
// fields may be added and reordered. A stream in which an unknown field has a value is refused.
//
// Values consist of booleans, integers, strings, times, pointers, slices, maps with string keys and structs, of which
// the exported fields count. A type must not contain itself. Times come back in UTC.
package packed
