package state

import (
	"iter"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// A tenant belongs either to a folder or to the API. A folder's spec is a revision. The API's spec consists of the
// blocks of the stack's objects, which clients change one by one (want.go). The controller plans for the objects that
// have a Change, and records how that ended (settle.go).

// Object is something that an OpenStack or EC2 client has made, such as a server, a key pair or a volume.
type Object struct {
	Address spec.Address `json:"address"` // with the stack's prefix
	ID      string       `json:"id"`      // the UUID by which clients know it
	// Name is the client's name for it. Unlike the name of a block, it may repeat and have any character.
	Name string `json:"name,omitempty"`
	// Block is the object's part of the spec. An object without one may exist in a folder's stack too.
	Block Block `json:"block,omitzero"`
	// Override is set instead, for an object that has no tenant.
	Override *Override `json:"override,omitempty"`
	// Attributes hold client data that no plan depends on, such as descriptions and tags.
	Attributes map[string]string `json:"attributes,omitempty"`
	User       string            `json:"user,omitempty"` // the id of the token that made it
	Created    time.Time         `json:"created"`
	Updated    time.Time         `json:"updated"`
	Version    uint64            `json:"version"` // the log index of the last edit

	Change *Change `json:"change,omitempty"` // nil if no work is outstanding
	Fault  *Fault  `json:"fault,omitempty"`  // why the last change failed
	// Deleted is set once a client has deleted it. It stays until it has left the hosts and no instance refers to it.
	Deleted bool `json:"deleted,omitempty"`
	// Dormant is set if Block is not part of the spec, because the object is being deleted or could not be made.
	Dormant bool `json:"dormant,omitempty"`
	// Exported is set if a folder has its block now. The object follows that block, and goes with it; see HandOver.
	Exported bool `json:"exported,omitempty"`
}

// Block is one block of a spec. At most one field is set.
type Block struct {
	Instance      *spec.Instance      `json:"instance,omitempty"`
	Volume        *spec.Volume        `json:"volume,omitempty"`
	Snapshot      *spec.Snapshot      `json:"snapshot,omitempty"`
	Image         *spec.Image         `json:"image,omitempty"`
	Flavor        *spec.Flavor        `json:"flavor,omitempty"`
	Keypair       *spec.Keypair       `json:"keypair,omitempty"`
	Group         *spec.ServerGroup   `json:"server_group,omitempty"`
	SecurityGroup *spec.SecurityGroup `json:"security_group,omitempty"`
	Network       *spec.Network       `json:"network,omitempty"`
}

// addTo appends the block to a spec.
func (b Block) addTo(s *spec.Spec) {
	appendBlock(&s.Instances, b.Instance)
	appendBlock(&s.Volumes, b.Volume)
	appendBlock(&s.Snapshots, b.Snapshot)
	appendBlock(&s.Images, b.Image)
	appendBlock(&s.Flavors, b.Flavor)
	appendBlock(&s.Keypairs, b.Keypair)
	appendBlock(&s.Groups, b.Group)
	appendBlock(&s.SecurityGroups, b.SecurityGroup)
	appendBlock(&s.Networks, b.Network)
}

func appendBlock[T any](list *[]T, block *T) {
	if block != nil {
		*list = append(*list, *block)
	}
}

// Change is work on hosts that an edit of an object asks for.
type Change struct {
	Task    string     `json:"task"` // the task state for clients, such as Nova's "powering-off"
	Request string     `json:"request,omitempty"`
	Was     spec.Power `json:"was,omitempty"` // the state of the instance before, to which a failure returns
	// Ask is a one-off command, such as a rebuild, that has to be done before anything else. It is cleared once it is.
	Ask string `json:"ask,omitempty"`
	// Operations are the ones last approved for the change.
	Operations []string `json:"operations,omitempty"`
}

// TaskStart is the task of a change that starts a guest even if it has powered itself off. Other changes leave it off.
const TaskStart = "powering-on"

// Fault says why a change could not be made.
type Fault struct {
	Code    string    `json:"code"` // of the plan's message, or FaultOperation
	Message string    `json:"message"`
	Detail  []string  `json:"detail,omitempty"`
	Task    string    `json:"task,omitempty"`    // of the change
	Request string    `json:"request,omitempty"` // of the change
	At      time.Time `json:"at,omitzero"`
}

// FaultOperation is the code of a fault that an operation caused by failing.
const FaultOperation = "operation-failed"

// ObjectsOf yields the objects of a tenant in order of address. If kind is not empty, it selects one block type.
func (st State) ObjectsOf(tenant, kind string) iter.Seq[*Object] {
	prefix := tenant + "/" + kind
	return func(yield func(*Object) bool) {
		for key, o := range st.Objects.Prefix(prefix) {
			if (kind == "" || key[len(prefix)] == '.' || key[len(prefix)] == '[') && !yield(o) {
				return
			}
		}
	}
}

// OwnedByAPI reports whether a tenant's spec consists of objects rather than of a folder's revision.
func (st State) OwnedByAPI(tenant string) bool {
	if tenant == "" || st.Level < levelClients {
		return false
	}
	head, ok := st.RevisionByNumber(st.Head(tenant))
	return ok && head.API
}

// IsVacant reports whether a tenant has no block and nothing on the hosts. Such a stack goes to whoever writes to it
// next, a folder or the API.
func (st State) IsVacant(tenant string) bool {
	for o := range st.ObjectsOf(tenant, "") {
		if o.Block != (Block{}) {
			return false
		}
	}
	for head := range st.Whole().Heads() {
		if head.Address.Tenant() == tenant {
			return false
		}
	}
	prefix := tenant + "/"
	return !hasKeyWithPrefix(st.Instances, prefix) && !hasKeyWithPrefix(st.Shelved, prefix) &&
		!hasKeyWithPrefix(st.Volumes, prefix)
}

// Exists reports whether the record has an instance, volume or snapshot at an address.
func (st State) Exists(a spec.Address) bool {
	_, volume := st.Volumes.Get(string(a))
	_, snapshot := st.Snapshots.Get(string(a))
	_, instance := st.Instances.Get(string(a))
	_, shelved := st.Shelved.Get(string(a))
	return volume || snapshot || instance || shelved
}

// Subjects returns the addresses of the instance, volume and snapshot that an operation works on. Some are empty.
func (o *Operation) Subjects() [3]spec.Address {
	all := [3]spec.Address{o.Instance}
	if o.Volume != nil {
		all[1] = o.Volume.Address
	}
	if o.Snapshot != nil {
		all[2] = o.Snapshot.Address
	}
	return all
}

// InWork returns the addresses that open operations work on; see Operation.Subjects.
func (st State) InWork() map[spec.Address]bool {
	work := map[spec.Address]bool{}
	for op := range st.Open() {
		for _, a := range op.Subjects() {
			work[a] = a != ""
		}
	}
	return work
}
