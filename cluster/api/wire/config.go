package wire

import "time"

// ConfigBlocks are the blocks of server.hcl that hold for all members.
type ConfigBlocks struct {
	Blocks []ConfigBlock `json:"blocks"`
}

// ConfigBlock describes one such block, without its secrets.
type ConfigBlock struct {
	Name    string    `json:"name" doc:"repository, oidc, archive or notify.NAME"`
	Summary string    `json:"summary"`
	Member  string    `json:"member" doc:"the server whose file it came from"`
	Since   time.Time `json:"since"`
}
