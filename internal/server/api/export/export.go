package export

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Secrets opens and seals with the servers' key.
type Secrets interface {
	Open(spec.Secret) (string, error)
	Seal(plain string) (spec.Secret, error)
}

// Folder is a stack as files.
type Folder struct {
	wire.Export
	// Spec is the evaluated form of the files, with sealed secrets.
	Spec *spec.Spec

	st       state.State
	tenant   string
	secrets  Secrets
	domains  map[string]observed.Power     // by UUID
	names    map[spec.Address]string       // of made-up blocks; see standIn
	comments map[spec.Address][]string     // by the address before the export
	was      map[spec.Address]spec.Address // the address before the export, by that in the folder
	userData map[spec.Address]string       // the expression, by the address in the folder
	opened   map[string]userData           // by HMAC

	userDataBytes int
}

// Build writes a tenant as a folder. seen says which guests have powered themselves off.
func Build(st state.State, seen *observed.Fleet, tenant string, secrets Secrets) (*Folder, error) {
	if refused := st.CheckExport(tenant); refused != nil {
		return nil, refused
	}
	f := &Folder{
		Export: wire.Export{Stack: tenant, Notes: []string{}}, Spec: st.Part(tenant), st: st, tenant: tenant,
		secrets: secrets, domains: map[string]observed.Power{}, names: map[spec.Address]string{},
		comments: map[spec.Address][]string{}, was: map[spec.Address]spec.Address{},
		userData: map[spec.Address]string{}, opened: map[string]userData{},
	}
	f.readDomains(seen)
	if err := f.addFound(); err != nil {
		return nil, err
	}
	f.addSnapshots()
	f.describeObjects()
	f.relabel()
	for i := range f.Spec.Instances {
		if err := f.adaptInstance(&f.Spec.Instances[i]); err != nil {
			return nil, err
		}
	}
	f.adaptOthers()
	f.Spec = f.Spec.Canonical()
	f.writeFiles()
	f.Version = f.version()
	return f, nil
}

// readDomains notes the power state of the tenant's guests on their hosts.
func (f *Folder) readDomains(seen *observed.Fleet) {
	hosts := map[string]spec.Address{}
	for _, in := range f.st.Instances.Prefix(f.tenant + "/") {
		hosts[in.UUID] = in.Host
	}
	for address, host := range seen.Hosts {
		for i := range host.Domains {
			if d := &host.Domains[i]; host.Reachable && hosts[d.UUID] == address {
				f.domains[d.UUID] = d.Power
			}
		}
	}
}

// version changes with the files, and with every edit by a client.
func (f *Folder) version() string {
	sum := sha256.New()
	for _, file := range f.Files {
		fmt.Fprintf(sum, "%q %d\n%s", file.Path, len(file.Content), file.Content)
	}
	for o := range f.st.ObjectsOf(f.tenant, "") {
		fmt.Fprintln(sum, o.Address, o.Version)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// comment adds a line above a block, given its address before the export.
func (f *Folder) comment(a spec.Address, format string, args ...any) {
	f.comments[a] = append(f.comments[a], fmt.Sprintf(format, args...))
}

// note tells the user something that the files don't do as the stack did.
func (f *Folder) note(format string, args ...any) {
	f.Notes = append(f.Notes, fmt.Sprintf(format, args...))
}

// warn is comment and note at once, given a block's address in the folder.
func (f *Folder) warn(a spec.Address, text string) {
	f.comment(f.was[a], "%s", text)
	f.note("%s: %s", a.Local(), text)
}

// internalAttributes mean nothing to a reader of the folder.
var internalAttributes = []string{"reservation", "launch_index", "public_key", "locked_by_admin"}

// describeObjects writes attributes without an HCL equivalent as comments, and names the omitted objects.
func (f *Folder) describeObjects() {
	declared := map[spec.Address]bool{}
	for head := range f.Spec.Heads() {
		declared[head.Address] = true
	}
	for o := range f.st.ObjectsOf(f.tenant, "") {
		switch {
		case declared[o.Address]:
			f.comment(o.Address, "%q, id %s", o.Name, o.ID)
			if o.Deleted {
				f.comment(o.Address, "A client has deleted it, and it is still in use.")
			}
			for _, key := range slices.Sorted(maps.Keys(o.Attributes)) {
				spelling := strings.HasPrefix(key, "rule ") && !strings.Contains(o.Attributes[key], `"description"`)
				if !spelling && !slices.Contains(internalAttributes, key) {
					f.comment(o.Address, "%q: %q", key, o.Attributes[key])
				}
			}
		case o.Block != (state.Block{}) && o.Fault != nil:
			f.note("%s %q (%s) is left out, and clients will no longer see it. It could not be made: %q",
				o.Address.Kind(), o.Name, o.ID, o.Fault.Message)
		case o.Block == (state.Block{}) && !o.Deleted && o.Address.Kind() != "terminated": // EC2 forgets those soon.
			f.note("%s %q (%s) has no block. It stays in the record for clients.", o.Address.Kind(), o.Name, o.ID)
		}
	}
}

// notReasons are the texts that the language takes for a mistyped `locked = false` or `true`.
var notReasons = []string{
	"", "true", "false", "no", "off", "n", "f", "0", "disabled", "disable", "none", "never", "null", "unlocked",
	"not locked",
}

// adaptInstance makes an instance block match its guest, in a form that the language accepts.
func (f *Folder) adaptInstance(in *spec.Instance) error {
	if have, ok := f.st.Instances.Get(string(f.was[in.Address])); ok && in.State == spec.Running &&
		f.domains[have.UUID] == observed.PowerOff {
		in.State = spec.Stopped
		f.comment(have.Address, "The guest has powered itself off.")
	}
	if in.Locked != "" && slices.Contains(notReasons, strings.ToLower(strings.TrimSpace(in.Locked))) {
		in.Locked = "reason: " + in.Locked
	}
	in.Locked, in.Metadata = normalText(in.Locked), normalMap(in.Metadata)
	if !in.Password().IsZero() {
		in.Metadata, in.AdminPass = maps.Clone(in.Metadata), spec.Secret{}
		delete(in.Metadata, spec.AdminPassKey)
		f.warn(in.Address, "Its password is left out, and the guest keeps it. Before a rebuild, give its metadata "+
			"an admin_pass from a sensitive variable.")
	}
	return f.writeUserData(in)
}

// adaptOthers is adaptInstance for the other blocks.
func (f *Folder) adaptOthers() {
	for i := range f.Spec.Flavors {
		f.Spec.Flavors[i].ExtraSpecs = normalMap(f.Spec.Flavors[i].ExtraSpecs)
	}
	for i := range f.Spec.Images {
		image := &f.Spec.Images[i]
		image.Properties = normalMap(image.Properties)
		if image.Format == "" {
			image.Format, image.Compression = spec.FormatOfName(image.FileName())
			image.Format = cmp.Or(image.Format, "qcow2")
		}
		if image.Checksum == "" && !spec.IsStandIn(image.Digest) {
			image.Checksum = image.Digest
		}
		if !image.SecretURL.IsZero() {
			image.SecretURL = spec.Secret{}
			f.warn(image.Address, "The login of its source is left out. Add it before a host must fetch the image.")
		}
	}
	for i := range f.Spec.Keypairs {
		f.Spec.Keypairs[i].PublicKey = normalText(f.Spec.Keypairs[i].PublicKey)
	}
	for i := range f.Spec.SecurityGroups {
		g := &f.Spec.SecurityGroups[i]
		g.Description, g.Rules = normalText(g.Description), sortedRules(g.Rules)
	}
}

func sortedRules(rules []spec.SecurityRule) []spec.SecurityRule {
	return slices.SortedStableFunc(slices.Values(rules), func(a, b spec.SecurityRule) int {
		return strings.Compare(string(b.Direction), string(a.Direction))
	})
}

// normalText returns a text as the language reads it: in Unicode's composed form.
func normalText(text string) string { return norm.NFC.String(strings.ToValidUTF8(text, "\ufffd")) }

func normalMap(all map[string]string) map[string]string {
	if len(all) == 0 {
		return nil
	}
	normal := make(map[string]string, len(all))
	for _, key := range slices.Sorted(maps.Keys(all)) {
		normal[normalText(key)] = normalText(all[key])
	}
	return normal
}
