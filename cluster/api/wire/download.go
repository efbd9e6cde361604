package wire

import "time"

// DownloadRequest asks for the data of one disk.
type DownloadRequest struct {
	Address  string `json:"address" doc:"of an instance, a volume or a snapshot, or backup.ID"`
	Disk     string `json:"disk,omitempty" doc:"such as ephemeral, data1 or a volume's address; by default the root disk, or the only one"`
	Bookmark string `json:"bookmark,omitempty" doc:"from an interrupted download of the same disk, to go on with that"`
	Offset   int64  `json:"offset,omitempty" minimum:"0" doc:"goes with length"`
	Length   int64  `json:"length,omitempty" minimum:"0" maximum:"16777216" doc:"asks for only so many bytes of a backup, from offset on; a backup of an earlier release answers with the code conflict"`
	By       string `json:"by,omitempty" doc:"names the user; only accepted from an in-process command"`
}

// DiskPiece is one line of JSON in the answer to a DownloadRequest. It has one of its groups of fields.
type DiskPiece struct {
	Step  string `json:"step,omitempty" doc:"what is being done; such a piece comes each second"`
	Done  int64  `json:"done,omitempty" doc:"bytes of that step"`
	Total int64  `json:"total,omitempty"`

	Disk *DownloadedDisk `json:"disk,omitempty" doc:"comes once, before all data"`

	Length int64 `json:"length,omitempty" doc:"so many bytes of the disk follow the end of this line"`
	Offset int64 `json:"offset,omitempty" doc:"of those bytes; they come in no order, and all that never comes is zeros"`

	Bookmark string `json:"bookmark,omitempty" doc:"a request with it gets only the data that follows this piece; void takes all earlier ones back"`

	End   bool   `json:"end,omitempty" doc:"the disk is complete; without this last piece, its data can't be trusted"`
	Error *Error `json:"error,omitempty" doc:"the last piece of a download that has failed"`
}

// DownloadedDisk describes the disk of a download.
type DownloadedDisk struct {
	Name   string    `json:"name"`
	Bytes  int64     `json:"bytes"`
	At     time.Time `json:"at" doc:"about the instant that it shows"`
	Others []string  `json:"others,omitempty" doc:"the names of the further disks of its guest, snapshot or backup"`
	GoesOn bool      `json:"goes_on,omitempty" doc:"the data before the request's bookmark is left out; otherwise all comes"`
}

// VoidBookmark is the DiskPiece.Bookmark after which none of the data that has arrived can be trusted.
const VoidBookmark = "void"
