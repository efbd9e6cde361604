// Package export writes a stack that no folder owns as a folder, and hands the stack to that folder. Begin at [Build].
//
// The two steps are separate requests, so that the files are on the caller's disk before anything changes. The second
// builds the folder again, and goes ahead only if it is the same, and if the caller has read the same spec from it.
package export
