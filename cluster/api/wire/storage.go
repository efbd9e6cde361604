package wire

// VolumeDetail is the response to GET /v1/volume.
type VolumeDetail struct {
	Volume
	Name  string `json:"name"`
	State string `json:"state" doc:"attached, detached, or absent if it has no file yet"`
	Zone  string `json:"zone,omitempty" doc:"name of its host's zone"`
}

// Volumes is the response to GET /v1/volumes.
type Volumes struct {
	Volumes []VolumeDetail `json:"volumes"`
	Total   int            `json:"total" doc:"number of matches on all pages"`
	Next    string         `json:"next,omitempty" doc:"send it as next= to get the following page; absent on the last"`
}

// Image is an image of the applied spec.
type Image struct {
	Address      string            `json:"address"`
	Name         string            `json:"name"`
	Source       string            `json:"source" doc:"a URL without its login, or a path"`
	Format       string            `json:"format"`
	Checksum     string            `json:"checksum,omitempty" doc:"that its content must have"`
	Digest       string            `json:"digest,omitempty" doc:"SHA-256 of its content, if the spec knows it"`
	MinDiskMiB   int64             `json:"min_disk_mib,omitempty"`
	MinMemoryMiB int64             `json:"min_memory_mib,omitempty"`
	Properties   map[string]string `json:"properties,omitempty"`
}

// Images is the response to GET /v1/images.
type Images struct {
	Images []Image `json:"images"`
	Total  int     `json:"total" doc:"number of matches on all pages"`
	Next   string  `json:"next,omitempty" doc:"send it as next= to get the following page; absent on the last"`
}
