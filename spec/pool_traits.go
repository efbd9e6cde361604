package spec

// PoolTraits describe what a type of pool can do. Plans and operations decide by traits, never by the type.
type PoolTraits struct {
	// Format is the format of new disks: "qcow2" or "raw".
	Format string
	// Overlays is set if a disk can name a backing file, which must then be available wherever the disk is.
	Overlays bool
	// Files is set if the pool can hold ordinary files beside its disks, such as config drives.
	Files bool
}

// Traits returns the traits of a type. The empty type is PoolDir, and an unknown type has no traits.
func (t PoolType) Traits() PoolTraits {
	switch t {
	case PoolDir, "":
		return PoolTraits{Format: "qcow2", Overlays: true, Files: true}
	}
	return PoolTraits{}
}
