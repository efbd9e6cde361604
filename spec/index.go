package spec

// Index finds the blocks of a Spec by address. It holds pointers into the Spec it was made from.
type Index struct {
	Zones          map[Address]*Zone
	Hosts          map[Address]*Host
	Pools          map[Address]*Pool
	Buckets        map[Address]*Bucket
	BackupKeys     map[Address]*BackupKey
	Flavors        map[Address]*Flavor
	Images         map[Address]*Image // includes snapshots
	Networks       map[Address]*Network
	Groups         map[Address]*ServerGroup
	Keypairs       map[Address]*Keypair
	SecurityGroups map[Address]*SecurityGroup
	Volumes        map[Address]*Volume
	Instances      map[Address]*Instance
}

// NewIndex indexes s, which must not change afterwards.
func NewIndex(s *Spec) *Index {
	x := &Index{
		Zones:          ByAddress(s.Zones),
		Hosts:          ByAddress(s.Hosts),
		Pools:          ByAddress(s.Pools),
		Buckets:        ByAddress(s.Buckets),
		BackupKeys:     ByAddress(s.BackupKeys),
		Flavors:        ByAddress(s.Flavors),
		Images:         ByAddress(s.Images),
		Networks:       ByAddress(s.Networks),
		Groups:         ByAddress(s.Groups),
		Keypairs:       ByAddress(s.Keypairs),
		SecurityGroups: ByAddress(s.SecurityGroups),
		Volumes:        ByAddress(s.Volumes),
		Instances:      ByAddress(s.Instances),
	}
	for i := range s.Snapshots {
		image := s.Snapshots[i].Image()
		x.Images[image.Address] = &image
	}
	return x
}

// ByAddress indexes blocks of one kind.
func ByAddress[T any, B Block[T]](blocks []T) map[Address]*T {
	m := make(map[Address]*T, len(blocks))
	for i := range blocks {
		m[B(&blocks[i]).Head().Address] = &blocks[i]
	}
	return m
}
