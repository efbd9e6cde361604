// Package images examines a spec's images on the machine that reads the spec. The controller cannot do that: it may run
// on another machine, without the files and downloads of this one.
//
// An Identifier determines digests. CheckPlan and CheckHeaders report unusable files at their line in the spec.
// The sources of volumes are examined only if a plan fills those; see ExamineSources.
package images
