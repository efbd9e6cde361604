package cli

import (
	"cmp"

	"github.com/novaplan/novaplan/spec"
)

// NamedStack returns the stack that the command line names, or "".
func (c *Context) NamedStack() string { return cmp.Or(c.Stack, c.AddressStack) }

// NoteAddress makes the command one about the stack in an address's prefix, if it has one.
func (c *Context) NoteAddress(address string) {
	c.AddressStack = cmp.Or(c.AddressStack, spec.Address(address).Tenant())
}

// SetTenant sets Tenant. It writes nothing if that stays the same, so that a command may reconnect while it prints.
func (c *Context) SetTenant(tenant string) {
	if c.Tenant != tenant {
		c.Tenant = tenant
	}
}
