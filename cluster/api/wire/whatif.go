package wire

// WhatIfRequest asks for the plan that another mode of a host, count of a block, or state or size of an instance
// causes, or a new instance.
type WhatIfRequest struct {
	Address string `json:"address" maxLength:"1024" doc:"of a host, an instance block or an instance"`
	Mode    string `json:"mode,omitempty" enum:"active,cordon,drain" doc:"for a host"`
	Count   *int   `json:"count,omitempty" minimum:"0" maximum:"100000" doc:"for an instance block"`
	State   string `json:"state,omitempty" enum:"running,stopped" doc:"for one instance"`
	Alone   bool   `json:"alone,omitempty" doc:"leave out the folder's other edits, and the warnings that exist already"`

	Size *WhatIfSize `json:"size,omitempty" doc:"for one instance"`
	New  *WhatIfNew  `json:"new,omitempty" doc:"with a size, for an instance that doesn't exist yet"`
}

// WhatIfSize is a flavor, or else the figures that an instance writes itself. Those that are left out stay.
type WhatIfSize struct {
	Flavor    string `json:"flavor,omitempty" maxLength:"1024"`
	VCPUs     int    `json:"vcpus,omitempty" minimum:"0" maximum:"4096"`
	MemoryMiB int64  `json:"memory_mib,omitempty" minimum:"0" maximum:"1073741824"`
	DiskMiB   int64  `json:"disk_mib,omitempty" minimum:"0" maximum:"1073741824"`
}

// WhatIfNew has the full addresses of the blocks that a new instance names.
type WhatIfNew struct {
	Image   string `json:"image" maxLength:"1024"`
	Network string `json:"network,omitempty" maxLength:"1024"`
	Keypair string `json:"keypair,omitempty" maxLength:"1024"`
	Pool    string `json:"pool,omitempty" maxLength:"1024"`
}

// Choices is the response to GET /v1/whatif/choices.
type Choices struct {
	Choices []Choice `json:"choices"`
}

// Choice is a block that an instance may name. Only a flavor has a size.
type Choice struct {
	Address   string `json:"address"`
	Kind      string `json:"kind" enum:"flavor,image,network,keypair,pool"`
	VCPUs     int    `json:"vcpus,omitempty"`
	MemoryMiB int64  `json:"memory_mib,omitempty"`
	DiskMiB   int64  `json:"disk_mib,omitempty"`
}

// WhatIf is the plan that would follow a change, and the way to make that change in the files.
type WhatIf struct {
	Certainty string   `json:"certainty" enum:"exact,estimate,unknown" doc:"exact: the patched files were evaluated"`
	Plan      *Plan    `json:"plan,omitempty" doc:"absent if the certainty is unknown"`
	Edits     []Edit   `json:"edits"`
	Patch     string   `json:"patch,omitempty" doc:"the edits as a unified diff"`
	Command   string   `json:"command,omitempty" doc:"applies the patch, in the spec's folder"`
	Notes     []string `json:"notes" doc:"assumptions and reasons, for people"`
}

// Edit tells a user how to change a file.
type Edit struct {
	File        string `json:"file"`
	Line        int    `json:"line"`
	Instruction string `json:"instruction" doc:"a sentence that introduces the text"`
	Text        string `json:"text"`
}

// SpecText is a part of an evaluated spec, as HCL without secrets.
type SpecText struct {
	Revision uint64 `json:"revision,omitempty" doc:"absent for a plan that waits"`
	Text     string `json:"text"`
	Offset   int    `json:"offset" doc:"number of lines before this part"`
	Lines    int    `json:"lines" doc:"in all parts"`
	Next     int    `json:"next,omitempty" doc:"offset of the next part, if there is one"`
}
