package state

import (
	"github.com/novaplan/novaplan/spec"
)

const (
	// objectRoom is how many times its spec_size a tenant's objects may take. Unlike the elements of a block, they
	// have nothing in common.
	objectRoom = 16
	// entryBytes is the overhead charged for an entry of a list or map, beside its text.
	entryBytes = 64
)

// checkObjectBytes refuses a PutObjects that makes a stack's objects grow beyond their room. Servers that could not be
// made or are in the trash count too, because the record keeps their user data.
func (t *transition) checkObjectBytes(c *PutObjects, before State) *Refusal {
	limit, limited := t.QuotaOf(c.Stack).Limit(spec.QuotaSpecSize)
	if !limited || t.Level < levelTeams {
		return nil
	}
	growth, total := 0, 0
	for _, p := range c.Puts {
		if !p.Delete && p.Task != TaskRestore {
			was, _ := before.Objects.Get(string(p.Address))
			is, _ := t.Objects.Get(string(p.Address))
			growth += is.variableBytes() - was.variableBytes()
		}
	}
	if growth <= 0 {
		return nil
	}
	for o := range t.ObjectsOf(c.Stack, "") {
		total += o.variableBytes()
	}
	for _, trash := range t.Trash.All() {
		if trash.Object != nil && trash.Instance.Tenant() == c.Stack && !trash.Over(t.Time) {
			total += trash.Object.variableBytes()
		}
	}
	if mebibytes(total) <= objectRoom*limit {
		return nil
	}
	return refuse(OverQuota, "stack %s would have more than %d MiB of user data, metadata and other texts, which is "+
		"%d times its quota of spec_size: deleted servers count until they expire, or `novaplan trash delete`",
		c.Stack, objectRoom*limit, objectRoom)
}

// variableBytes measures the parts of an object that a client can make large. It uses no encoding, because members of
// different versions must agree. o may be nil.
func (o *Object) variableBytes() int {
	if o == nil {
		return 0
	}
	n := len(o.Name) + textBytes(o.Attributes)
	for _, secret := range o.secrets() {
		n += len(secret.Sealed)
	}
	switch b := o.Block; {
	case b.Instance != nil:
		n += textBytes(b.Instance.Metadata) + textBytes(b.Instance.Properties) +
			entryBytes*(len(b.Instance.SameHost)+len(b.Instance.DifferentHost)+len(b.Instance.SecurityGroups))
	case b.Image != nil:
		n += len(b.Image.Location) + textBytes(b.Image.Properties)
	case b.Flavor != nil:
		n += textBytes(b.Flavor.ExtraSpecs)
	case b.Keypair != nil:
		n += len(b.Keypair.PublicKey)
	case b.SecurityGroup != nil:
		n += len(b.SecurityGroup.Description) + entryBytes*len(b.SecurityGroup.Rules)
	}
	return n
}

func textBytes(texts map[string]string) (n int) {
	for key, value := range texts {
		n += entryBytes + len(key) + len(value)
	}
	return n
}
