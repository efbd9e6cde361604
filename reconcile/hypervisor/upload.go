package hypervisor

// UntilEOF is the size for an UploadVolume whose length isn't known. The volume must be a file, which grows as needed.
const UntilEOF = -1
