package connect

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
)

// A command goes to the server that the first of these names: -addr or -login, NOVAPLAN_ADDR or NOVAPLAN_LOGIN, the
// folder, and outside any folder the current login.
//
// A folder may be a stranger's. So it only chooses among the saved logins, and no address is contacted on its word.
// A credential in the environment doesn't say which server it is for. So it goes only where flags or the environment
// point.

// Target is the server of a command, with the credential for it.
type Target struct {
	client.Remote
	Login *Login // the saved login that the credential is of, or nil

	old      oldLogin // where an earlier version has saved the credential, or nil
	claimed  bool     // only the login's servers say that an address is theirs, so no other credential trusts them
	anyLevel bool     // the server may be older than the previous release
	refusal  error    // why the server must not be contacted, or nil
	notice   func()   // tells the user about the choice, if that is worth it; may be nil
}

// Open returns a client of the server.
func (t *Target) Open() (*client.Client, error) {
	if t.refusal != nil {
		return nil, t.refusal
	}
	return t.Remote.Open()
}

func refuse(message string, detail ...string) *Target {
	return &Target{refusal: &wire.Error{Code: wire.CodeInvalid, Message: message, Detail: detail}}
}

// Server returns the server of a command in the working directory, or nil if there is none.
func Server(c *cli.Context) *Target { return ServerOf(c, ".") }

// ServerOf returns the server of a command about dir, or nil if the record is kept in that folder.
func ServerOf(c *cli.Context, dir string) *Target {
	if t := ServerOfSpec(c, dir); t != nil || dir != "." || isInFolder() {
		return t
	}
	return withoutEnvCredential(c, currentServer(c))
}

// ServerOfSpec is like ServerOf for a command that has a spec, which never goes to the current login.
func ServerOfSpec(c *cli.Context, dir string) *Target {
	t := namedServer(c)
	if t == nil {
		return withoutEnvCredential(c, folderServer(c, dir))
	}
	if c.Addr+c.Login == "" && t.notice == nil {
		t.notice = func() { t.noteIfFolderDiffers(c, dir) }
	}
	return t
}

// noteIfFolderDiffers says that the environment has overruled a folder. A variable may be left from another fleet.
func (t *Target) noteIfFolderDiffers(c *cli.Context, dir string) {
	written, _ := specdir.Servers(c, dir) // Loading the folder reports a mistake.
	named, _ := canonicalAddresses(written)
	chosen, _ := canonicalAddresses(t.Addresses) // A socket can't be compared.
	if named == nil || chosen == nil || overlap(named, chosen) || t.Login != nil && overlap(named, t.Login.Servers()) {
		return
	}
	variable := envLogin
	if NamedAddresses(c) != nil {
		variable = EnvAddr
	}
	c.NoteOnce(fmt.Sprintf("This folder names %s, but %s sends the command to %s.", written[0], variable, chosen[0]))
}

// CheckSameFleet returns an error unless two targets, which may be nil, lead to the same record.
func CheckSameFleet(was, now *Target) error {
	switch {
	case now != nil && now.refusal != nil:
		return now.refusal
	case was == nil && now == nil:
		return nil
	case was != nil && now != nil && (overlap(was.Addresses, now.Addresses) ||
		was.Login != nil && now.Login != nil && was.Login.isOfSameServers(now.Login)):
		return nil
	}
	describe := func(t *Target) string {
		if t == nil {
			return "its own record"
		}
		return t.Addresses[0]
	}
	return &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf(
		"the folder led to %s and leads to %s now; if that is meant, start the command again",
		describe(was), describe(now))}
}

// ServerOfPlan returns the server for a saved plan that was made with a cluster, or nil.
func ServerOfPlan(c *cli.Context, clusterID string) *Target {
	if t := namedServer(c); t != nil {
		return t
	}
	all, err := ReadLogins()
	if err != nil {
		return &Target{refusal: err}
	}
	if l := all.first(func(l *Login) bool { return l.Cluster == clusterID }); l != nil {
		return withoutEnvCredential(c, targetOf(c, l))
	}
	return nil
}

// isInFolder reports whether the working directory has a spec or a record, or is below a folder that has been used.
func isInFolder() bool {
	dir, err := os.Getwd()
	if err != nil || specdir.HasSpec(dir) || cluster.Exists(Location{Dir: dir}.RecordDir()) ||
		cluster.Exists(Location{Dir: dir, Simulate: true}.RecordDir()) {
		return true
	}
	for dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if _, err := os.Stat(Location{Dir: dir}.RecordDir()); err == nil && specdir.HasSpec(dir) {
			return true
		}
		if servers, _ := specdir.Servers(new(cli.Context), dir); servers != nil {
			return true
		}
	}
	return false
}

func newTarget(c *cli.Context, server client.Remote) *Target {
	server.Waiting = func(reason error) { c.Notef("Waiting for the server: %v.", reason) }
	server.CACert = c.Getenv(EnvCACert)
	if server.CACert != "" {
		server.CACertPEM = ""
	}
	return &Target{Remote: server}
}

func targetOf(c *cli.Context, l *Login) *Target {
	t := newTarget(c, l.Remote())
	t.Login = l
	return t
}

// namedServer returns the server that flags or the environment name, or nil. A credential in the environment wins.
func namedServer(c *cli.Context) *Target {
	t := namedLogin(c)
	if t != nil && CredentialVariable(c) != "" {
		t.Login, t.old, t.ClientCertPEM, t.ClientKeyPEM = nil, nil, "", ""
		t.Token, t.ClientCert, t.ClientKey = tokenFromEnv(c), c.Getenv(envClientCert), c.Getenv(envClientKey)
		if t.claimed {
			t.CACertPEM = ""
		}
	}
	return t
}

// NamedAddresses returns the addresses in -addr, or else those in NOVAPLAN_ADDR unless -login is given.
func NamedAddresses(c *cli.Context) []string {
	if c.Addr != "" || c.Login != "" {
		return splitAddresses(c.Addr)
	}
	return splitAddresses(c.Getenv(EnvAddr))
}

// namedLogin returns the server that flags or the environment name, with the saved credential for it, or nil.
func namedLogin(c *cli.Context) *Target {
	addresses, name := NamedAddresses(c), c.Login
	if c.Addr == "" {
		name = cmp.Or(name, c.Getenv(envLogin))
	}
	if addresses == nil && name == "" {
		return nil
	}
	all, err := ReadLogins()
	if name != "" {
		return all.chosen(c, name, addresses, err)
	}
	t := newTarget(c, client.Remote{Addresses: addresses})
	if l := all.covering(addresses); l != nil {
		t = targetOf(c, l)
		t.Addresses = addresses
		list, _ := canonicalAddresses(addresses) // No login covers an invalid one.
		t.claimed = slices.ContainsFunc(list, func(a string) bool { return !slices.Contains(l.Addresses, a) })
	} else {
		t.Token = oldLoginOf(addresses).read()
		if t.Token != "" {
			t.old = oldLoginOf(addresses)
		} else if err != nil {
			t.notice = func() { c.Warnf("%v", err) }
		} else if l := all.covering(addresses[:1]); l != nil && CredentialVariable(c) == "" {
			t.notice = func() {
				c.NoteOnce(fmt.Sprintf("The login %s isn't used, because it is only for %s.",
					l.Name, strings.Join(l.Servers(), ", ")))
			}
		}
	}
	return t
}

// chosen returns the target for a login that the user has named, narrowed to addresses if there are any.
func (all *Logins) chosen(c *cli.Context, name string, addresses []string, unread error) *Target {
	l, err := all.Find(name)
	if err != nil {
		return &Target{refusal: cmp.Or(unread, err)}
	}
	t := targetOf(c, l)
	if addresses == nil {
		return t
	}
	if (&Logins{List: []*Login{l}}).covering(addresses) == nil {
		return refuse(fmt.Sprintf("the login %s is for %s, not for %s", name, strings.Join(l.Servers(), ", "),
			strings.Join(addresses, ", ")), "Name either the login or the address.")
	}
	t.Addresses = addresses
	return t
}

// currentServer returns the target for the current login, or nil.
func currentServer(c *cli.Context) *Target {
	all, err := ReadLogins()
	if err != nil {
		return &Target{refusal: err}
	}
	l := all.named(all.Current)
	if l == nil {
		return nil
	}
	t := targetOf(c, l)
	if len(all.List) > 1 {
		t.notice = func() { c.NoteOnce("Using the login " + l.Name + ".") }
	}
	return t
}

// folderServer returns the target for the servers that a folder names, or that its record has moved to. It returns nil
// if there are none, and also for a moved record without a login, which checkNotMoved refuses.
func folderServer(c *cli.Context, dir string) *Target {
	record := Location{Dir: dir}
	record.Simulate = record.HasOnlySimulation()
	movedTo, moved := cluster.MovedTo(record.RecordDir())
	addresses, err := specdir.Servers(c, dir)
	switch {
	case err != nil:
		return &Target{refusal: err}
	case addresses == nil && !moved:
		return nil
	case addresses == nil:
		return loginForFolder(c, splitAddresses(movedTo))
	case !moved && !record.Simulate && cluster.Exists(record.RecordDir()):
		return refuse("this folder names servers, but still keeps a record of its own in "+record.RecordDir(),
			"To go on with that record, remove servers from the novaplan block.",
			"To give it to new servers, run "+advise.Command("operator move -to %s -out fleet.snapshot", addresses[0])+
				". If the servers have the fleet already, move that folder away.")
	}
	if t := loginForFolder(c, addresses); t != nil {
		return t
	}
	which, list := "that server", strings.Join(addresses, ",") // Any one of them may be gone.
	if len(addresses) > 1 {
		which = "all of its servers"
	}
	advice := []string{
		"If you trust " + which + ", run " + advise.Command("login -addr %s", list) + ".", loginTokenAdvice,
	}
	if len(addresses) == 1 {
		advice = append(advice, "If that server is gone, write the present ones into servers in the novaplan block.")
	}
	if name := CredentialVariable(c); name != "" {
		advice = append(advice, fmt.Sprintf(
			"%s goes to no server on the word of a folder. If it is for this one, set %s too.", name, EnvAddr))
	}
	return refuse("this folder names the server "+addresses[0]+", and you have no login for it", advice...)
}

// loginForFolder returns the target for the saved login that knows some of a folder's addresses, or nil.
func loginForFolder(c *cli.Context, addresses []string) *Target {
	all, err := ReadLogins()
	if err != nil {
		return &Target{refusal: err}
	}
	var list []string
	for _, a := range addresses {
		a, _ := canonicalAddress(a) // No login has an invalid one.
		list = append(list, a)
	}
	found := all.touching(list)
	if found.List == nil {
		t := newTarget(c, client.Remote{Addresses: addresses, Token: oldLoginOf(addresses).read()})
		t.old = oldLoginOf(addresses)
		if t.Token == "" {
			return nil
		}
		return t
	}
	l := found.List[0]
	if other := found.first(func(other *Login) bool { return !l.isOfSameServers(other) }); other != nil {
		return refuse(fmt.Sprintf("this folder names servers of two logins, %s and %s", l.Name, other.Name),
			"Keep the servers of one fleet in its novaplan block, or choose with -login.")
	}
	t := targetOf(c, l)
	if i := slices.IndexFunc(list, func(a string) bool { return !slices.Contains(l.Servers(), a) }); i >= 0 {
		t.notice = func() {
			c.NoteOnce(fmt.Sprintf("This folder names %s, which is no server of the login %s and isn't contacted. "+
				"If it has left the cluster, write %s in the folder's novaplan block.",
				addresses[i], l.Name, ServersSetting(l.Servers()...)))
		}
	}
	return t
}

// ServersSetting returns the line of a novaplan block that names some servers.
func ServersSetting(addresses ...string) string {
	var quoted []string
	for _, a := range slices.Sorted(slices.Values(addresses)) {
		quoted = append(quoted, strconv.Quote(a))
	}
	return "servers = [" + strings.Join(quoted, ", ") + "]"
}

// withoutEnvCredential refuses a target that the user hasn't named, if the environment has a credential. That may be
// for another server, and to use the login instead might give a script more rights than it was meant to have.
func withoutEnvCredential(c *cli.Context, t *Target) *Target {
	name := CredentialVariable(c)
	if t == nil || t.refusal != nil || name == "" {
		return t
	}
	return refuse(name+" is set, but nothing says which server it is for",
		fmt.Sprintf("Unset it to use your login at %s, or name its server with -addr, -login or %s.",
			t.Addresses[0], EnvAddr))
}

// ServerToLogIn returns the server that login and logout are about, or nil. It ignores credentials in the environment,
// and a folder that has no servers.
func ServerToLogIn(c *cli.Context) (*Target, error) {
	t := namedLogin(c)
	if t == nil {
		t = folderServer(c, ".")
	}
	if t == nil {
		if err := CheckMoved(c, nil); err != nil {
			return nil, err
		}
		t = currentServer(c)
	}
	if t == nil {
		return nil, nil
	}
	return t, t.refusal
}

// NewLogin returns a login without a credential for the server that ServerToLogIn finds, or nil. It has the name,
// addresses and authority of the login that it renews.
func NewLogin(c *cli.Context) (*Login, error) {
	t, err := ServerToLogIn(c)
	if err != nil || t == nil {
		return nil, err
	}
	addresses, err := canonicalAddresses(t.Addresses)
	old, fresh := t.Login, &Login{Addresses: addresses}
	switch {
	case err != nil || old == nil:
	case NamedAddresses(c) == nil:
		fresh = &Login{
			Name: old.Name, Addresses: old.Addresses, Authority: old.Authority, Members: old.Members, Gone: old.Gone,
		}
	case !t.claimed: // The login's other addresses don't get the new credential, which may be of another fleet.
		fresh.Authority = old.Authority
	}
	return fresh, err
}

// IsServerNamed reports whether a flag or the environment names the server.
func IsServerNamed(c *cli.Context) bool { return namedLogin(c) != nil }

// IsPlainFolder reports whether dir has a spec that names no servers and hasn't moved to any.
func IsPlainFolder(dir string) bool {
	record := Location{Dir: dir}
	record.Simulate = record.HasOnlySimulation()
	servers, err := specdir.Servers(new(cli.Context), dir)
	return specdir.HasSpec(dir) && servers == nil && err == nil && record.checkNotMoved() == nil
}

// IsSaved reports whether the target has a saved credential.
func (t *Target) IsSaved() bool { return t.Login != nil || t.old != nil }

// Forget removes the target's saved credential.
func (t *Target) Forget() error {
	if t.Login == nil {
		return t.old.remove()
	}
	return EditLogins(func(all *Logins) error {
		all.Remove(t.Login.Name)
		return nil
	})
}

// refreshLogin saves the members that the server has named and the address that has answered, if either is news. A
// failure can wait for the next command.
func (t *Target) refreshLogin(s *Session) {
	if t.Login == nil || t.CACert != "" { // Under another authority, the server may be anybody.
		return
	}
	failedOver := s.Address() != t.Addresses[0] && slices.Equal(t.Addresses, t.Login.Servers())
	if !t.Login.learnMembers(s.Peer) && !failedOver {
		return
	}
	_ = EditLogins(func(all *Logins) error {
		if l := all.named(t.Login.Name); l != nil && l.isOfSameServers(t.Login) {
			if l.learnMembers(s.Peer); failedOver {
				l.Last = s.Address()
			}
		}
		return nil
	})
}

// CredentialVariable returns the environment variable whose credential is used instead of a login, or "".
func CredentialVariable(c *cli.Context) string {
	for _, name := range []string{envToken, envClientCert} {
		if c.Getenv(name) != "" {
			return name
		}
	}
	return ""
}
