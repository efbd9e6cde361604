package wire

// Export is the response to POST /v1/export: a stack that no folder owns, as the files of one.
type Export struct {
	Stack   string       `json:"stack"`
	Version string       `json:"version" doc:"for the handover, which is refused if the stack has changed since"`
	Files   []ExportFile `json:"files"`
	Notes   []string     `json:"notes" doc:"what the files leave out, or say differently"`
}

// ExportFile is one file of an exported folder.
type ExportFile struct {
	Path    string `json:"path" doc:"within the folder, with slashes"`
	Content []byte `json:"content"`
	Secret  bool   `json:"secret,omitempty" doc:"it has user data, so only its owner should be able to read it"`
}

// HandOverRequest asks to give a stack to the folder that it was exported as.
type HandOverRequest struct {
	Version string `json:"version" minLength:"1" maxLength:"64" doc:"of the export"`
	Spec    *Spec  `json:"spec,omitempty" doc:"evaluated from the files, to prove that they were stored whole"`
	By      string `json:"by,omitempty" doc:"the author, for requests over a local socket"`
}

// HandedOver is the response to POST /v1/export/hand-over.
type HandedOver struct {
	Revision uint64 `json:"revision" doc:"the folder's first"`
}

// UndeleteRequest asks to restore a server that a client has deleted.
type UndeleteRequest struct {
	ID string `json:"id" minLength:"1" maxLength:"64" doc:"of the server, which is that of its entry in the trash"`
	By string `json:"by,omitempty" doc:"the author, for requests over a local socket"`
}

// OwnerAPI is the owner of a stack that OpenStack and EC2 clients change, and no folder.
const OwnerAPI = "api"
