package spec

import "fmt"

// A fleet consists of stacks, each applied from a folder of its own. One of them, the host stack, has the hosts. The
// others are its tenants. Package stack combines them.

// DefaultStack is the name of a stack whose folder sets none.
const DefaultStack = "default"

// maxTenantName keeps addresses, which stand in stamps and file labels, short.
const maxTenantName = 63

// TenantName returns the prefix of the spec's addresses: the stack's name for a tenant, and "" for the host stack.
func (s *Spec) TenantName() string {
	if s == nil || !s.Tenant {
		return ""
	}
	return s.Stack
}

// CheckTenantName returns an error if name can't be the prefix of an address.
func CheckTenantName(name string) error {
	if !isIdentifier(name) || len(name) > maxTenantName || name == DefaultStack {
		return fmt.Errorf("%q can't be the name of a stack without hosts: want a letter, then letters, digits, "+
			"- or _, %d at most, and not %q", name, maxTenantName, DefaultStack)
	}
	return nil
}

// Sharing says whether other stacks may refer to a block. With the zero value, blocks of the host stack are shared and
// those of tenants are not.
type Sharing string

// The explicit values of Sharing.
const (
	Shared  Sharing = "shared"
	Private Sharing = "private"
)

// Shares reports whether the block at an address is shared. A block in a module never is.
func (s Sharing) Shares(block Address) bool {
	return (s == Shared || s == "" && block.Tenant() == "") && block.Module() == ""
}
