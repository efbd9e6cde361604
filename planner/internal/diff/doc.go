// Package diff pairs the instances of the spec with those of the record and sorts them into the buckets of a [Result],
// which the later phases work through. Changes that need no other host are handed to package inplace on the way. Begin
// at [Compare].
package diff
