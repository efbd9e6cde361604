package spec

import "iter"

// Head is what all blocks have: the address that identifies one, and its name, which no other of its kind has.
type Head struct {
	Address Address
	Name    string
}

// Block stands for any kind of block where one function serves lists of all kinds: T is the kind, the constraint a
// pointer to it.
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
		_ = heads(s.Zones, yield) && heads(s.Hosts, yield) && heads(s.Aggregates, yield) && heads(s.Pools, yield) &&
			heads(s.Flavors, yield) && heads(s.Images, yield) && heads(s.Networks, yield) && heads(s.Groups, yield) &&
			heads(s.Keypairs, yield) && heads(s.SecurityGroups, yield) && heads(s.Snapshots, yield) &&
			heads(s.Volumes, yield) && heads(s.Instances, yield)
	}
}

func heads[T any, B Block[T]](blocks []T, yield func(Head) bool) bool {
	for i := range blocks {
		if !yield(B(&blocks[i]).Head()) {
			return false
		}
	}
	return true
}
