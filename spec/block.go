package spec

import "iter"

// Head holds the two fields that every block has: its address, and its name, which is unique within its kind.
type Head struct {
	Address Address
	Name    string
}

// Block is the constraint for generic functions over lists of blocks. T is the kind of block, and *T satisfies
// Block[T].
type Block[T any] interface {
	*T
	Head() Head
}

// Head returns the zone's address and name.
func (b *Zone) Head() Head { return Head{b.Address, b.Name} }

// Head returns the host's address and name.
func (b *Host) Head() Head { return Head{b.Address, b.Name} }

// Head returns the aggregate's address and name.
func (b *Aggregate) Head() Head { return Head{b.Address, b.Name} }

// Head returns the pool's address and name.
func (b *Pool) Head() Head { return Head{b.Address, b.Name} }

// Head returns the flavor's address and name.
func (b *Flavor) Head() Head { return Head{b.Address, b.Name} }

// Head returns the image's address and name.
func (b *Image) Head() Head { return Head{b.Address, b.Name} }

// Head returns the network's address and name.
func (b *Network) Head() Head { return Head{b.Address, b.Name} }

// Head returns the server group's address and name.
func (b *ServerGroup) Head() Head { return Head{b.Address, b.Name} }

// Head returns the keypair's address and name.
func (b *Keypair) Head() Head { return Head{b.Address, b.Name} }

// Head returns the security group's address and name.
func (b *SecurityGroup) Head() Head { return Head{b.Address, b.Name} }

// Head returns the snapshot's address and name.
func (b *Snapshot) Head() Head { return Head{b.Address, b.Name} }

// Head returns the volume's address and name.
func (b *Volume) Head() Head { return Head{b.Address, b.Name} }

// Head returns the instance's address and name.
func (b *Instance) Head() Head { return Head{b.Address, b.Name} }

// Heads yields the head of every block, kind by kind.
func (s *Spec) Heads() iter.Seq[Head] {
	return func(yield func(Head) bool) {
		_ = yieldHeads(s.Zones, yield) &&
			yieldHeads(s.Hosts, yield) &&
			yieldHeads(s.Aggregates, yield) &&
			yieldHeads(s.Pools, yield) &&
			yieldHeads(s.Buckets, yield) &&
			yieldHeads(s.BackupKeys, yield) &&
			yieldHeads(s.Flavors, yield) &&
			yieldHeads(s.Images, yield) &&
			yieldHeads(s.Networks, yield) &&
			yieldHeads(s.Groups, yield) &&
			yieldHeads(s.Keypairs, yield) &&
			yieldHeads(s.SecurityGroups, yield) &&
			yieldHeads(s.Snapshots, yield) &&
			yieldHeads(s.Volumes, yield) &&
			yieldHeads(s.Instances, yield)
	}
}

func yieldHeads[T any, B Block[T]](blocks []T, yield func(Head) bool) bool {
	for i := range blocks {
		if !yield(B(&blocks[i]).Head()) {
			return false
		}
	}
	return true
}
