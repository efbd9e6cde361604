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
		Zones:          byAddress(s.Zones),
		Hosts:          byAddress(s.Hosts),
		Pools:          byAddress(s.Pools),
		Buckets:        byAddress(s.Buckets),
		BackupKeys:     byAddress(s.BackupKeys),
		Flavors:        byAddress(s.Flavors),
		Images:         byAddress(s.Images),
		Networks:       byAddress(s.Networks),
		Groups:         byAddress(s.Groups),
		Keypairs:       byAddress(s.Keypairs),
		SecurityGroups: byAddress(s.SecurityGroups),
		Volumes:        byAddress(s.Volumes),
		Instances:      byAddress(s.Instances),
	}
	for i := range s.Snapshots {
		image := s.Snapshots[i].Image()
		x.Images[image.Address] = &image
	}
	return x
}

func byAddress[T any, B Block[T]](blocks []T) map[Address]*T {
	m := make(map[Address]*T, len(blocks))
	for i := range blocks {
		m[B(&blocks[i]).Head().Address] = &blocks[i]
	}
	return m
}
