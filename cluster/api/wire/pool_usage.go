package wire

// PoolUsages is the response to GET /v1/pools/usage.
type PoolUsages struct {
	Pools []PoolUsage `json:"pools"`
}

// PoolUsage says what fills a pool on one host, or a shared pool.
type PoolUsage struct {
	Name    string      `json:"name"`
	Path    string      `json:"path"`
	Host    string      `json:"host,omitempty" doc:"its name; absent for a shared pool"`
	Size    int64       `json:"size_bytes"`
	Free    int64       `json:"free_bytes"`
	Shares  []PoolShare `json:"shares" doc:"the largest first"`
	Problem string      `json:"problem,omitempty" doc:"why the pool couldn't be read"`
}

// PoolShare is the room that one thing takes in a pool.
type PoolShare struct {
	Kind  string `json:"kind" doc:"guest, volume, snapshot, backup, replica, trash, image or other"`
	Of    string `json:"of,omitempty" doc:"the address of a guest, a volume or a snapshot"`
	Bytes int64  `json:"bytes"`
}
