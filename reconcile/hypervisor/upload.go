package hypervisor

// UntilEOF is the size for an UploadVolume whose length isn't known. The volume must be a file, which grows as needed.
const UntilEOF = -1

// HoleSkipper is a source of an upload whose holes needn't be read.
type HoleSkipper interface {
	// SkipHole moves past the zeros that are known to come next, in whole units and by at most so many bytes. It returns
	// how far it has moved.
	SkipHole(unit, most int64) (int64, error)
}
