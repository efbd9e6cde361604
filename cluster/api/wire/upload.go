package wire

// UploadLookup asks whether the servers have the files of some images of the host stack.
type UploadLookup struct {
	Files []ImageFile `json:"files" maxItems:"1000"`
}

// ImageFile describes an image whose source is a path.
type ImageFile struct {
	Path        string `json:"path" doc:"the absolute path on the caller's machine"`
	Written     string `json:"written,omitempty" doc:"the source as the spec has it, if that differs"`
	Format      string `json:"format,omitempty"`
	Compression string `json:"compression,omitempty"`
	Checksum    string `json:"checksum,omitempty"`
	Digest      string `json:"digest,omitempty" doc:"sha256:HEX; if it is empty, the one that the record knows"`
	Size        int64  `json:"size,omitempty" minimum:"0" doc:"in bytes; 0 if the caller lacks the file"`
}

// UploadStates answers an UploadLookup, in its order.
type UploadStates struct {
	Files []UploadState `json:"files"`
}

// UploadState says what the servers have of an image's file.
type UploadState struct {
	Received int64 `json:"received,omitempty" doc:"the bytes that have arrived; an upload goes on from there"`
	Stored   bool  `json:"stored,omitempty" doc:"a server has the whole file"`
	Kept     bool  `json:"kept,omitempty" doc:"a majority has it, or the applied spec names it"`
	AtPath   bool  `json:"at_path,omitempty" doc:"every server that answers has such a file at the path"`

	FreeBytes int64 `json:"free_bytes,omitempty" doc:"in a lookup, the spare room of the server; at least 1 if known"`
}
