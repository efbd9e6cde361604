package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/lazy"
)

// InitOptions describe the first server of a cluster.
type InitOptions struct {
	Identity
	From     string // a folder, an archive, "-" for an archive on standard input, or "" for a new fleet
	KeyFile  string // the secrets key of that fleet
	NewKey   bool   // that key is lost
	Fleet    string
	Simulate bool
	Servers  int           // how many there are to be, with this one
	Expires  time.Duration // how long the tokens are valid
	Lifetime time.Duration // of the servers' certificates; 0 for the default
}

// Founded is the result of Init.
type Founded struct {
	Name        string    `json:"name"`
	Address     string    `json:"address"`
	Fleet       string    `json:"fleet"`
	Config      string    `json:"config"`
	SecretsKey  string    `json:"secrets_key"` // the file
	JoinTokens  []string  `json:"join_tokens"`
	LoginToken  string    `json:"login_token"`
	Expires     time.Time `json:"expires"`
	SSHKey      string    `json:"ssh_public_key,omitempty"`
	NeedsSurvey bool      `json:"needs_takeover,omitempty"` // the hosts may be ahead of the archive

	Record state.State `json:"-"`
}

// attemptFile, in the data folder, describes an unfinished Init. It tells that record from any other.
const attemptFile = "init.json"

type attempt struct {
	Name, Address, Fleet string
	Mode                 state.Mode
	Source, From         string
}

// Init makes this machine the first server of a cluster. It doesn't start the server.
func (m *Machine) Init(ctx context.Context, c *cli.Context, opts InitOptions) (*Founded, error) {
	earlier, err := m.readAttempt()
	if err != nil {
		return nil, err
	}
	if err := m.checkLinks(); err != nil {
		return nil, err
	}
	if err := opts.complete(findOwnAddress); err != nil {
		return nil, err
	}
	from, err := m.openSource(ctx, c, opts.From)
	if err != nil {
		return nil, err
	}
	defer from.close()
	now, err := m.describeAttempt(opts, from, earlier)
	if err != nil {
		return nil, err
	}
	key, err := m.chooseKey(opts, from)
	if err != nil {
		return nil, err
	}
	authority, err := pki.NewAuthority(now.Fleet, nil, time.Now(), pki.AuthorityLife)
	if err != nil {
		return nil, err
	}
	text, _ := json.Marshal(now) // It has only strings.
	if err := errors.Join(durable.WriteFile(m.dataPath(attemptFile), text), m.writeSecretsKey(key)); err != nil {
		return nil, err
	}
	if from.stage != nil {
		if err := from.stage(ctx, "https://"+opts.Address); err != nil {
			return nil, err
		}
	}
	f := &founding{Machine: m, opts: opts, attempt: now, from: from, key: key, authority: authority}
	if err := f.run(ctx); err != nil {
		return nil, fmt.Errorf("%w; run the same command again to finish", err)
	}
	_, _ = os.Remove(m.dataPath(stagedFile)), os.Remove(m.dataPath(attemptFile)) // They have no further effect.
	return &f.result, nil
}

// readAttempt returns the unfinished Init that has left a record or an archive here, or nil. It refuses a machine that
// has any other record.
func (m *Machine) readAttempt() (*attempt, error) {
	if name, err := m.Member(); err != nil {
		return nil, err
	} else if name != "" {
		return nil, &wire.Error{
			Code: wire.CodeRefused, Message: "this machine is server " + name + " already; nothing was changed",
			Detail: []string{
				"If it isn't running, start it: " + m.StartCommand(),
				"Tokens for more servers come from " + m.adviseOnSocket("server token create") +
					", and with -login for a workstation.",
			},
		}
	}
	var earlier attempt
	text, err := os.ReadFile(m.dataPath(attemptFile))
	isKnown := err == nil && json.Unmarshal(text, &earlier) == nil
	_, unstaged := os.Stat(m.dataPath(stagedFile))
	switch hasRecord := cluster.Exists(m.DataDir); {
	case hasRecord && !isKnown:
		return nil, m.occupiedError()
	case isKnown && (hasRecord || unstaged == nil):
		return &earlier, nil
	}
	return nil, nil
}

var fleetName = lazy.Regexp(`^[\w.-]{1,63}$`)

// describeAttempt settles the fleet's name and mode, and checks that an earlier attempt had the same aim.
func (m *Machine) describeAttempt(opts InitOptions, from *source, earlier *attempt) (attempt, error) {
	fleet, mode := cmp.Or(opts.Fleet, m.draft.Text("fleet")), state.Mode(m.draft.Text("mode"))
	if opts.Simulate {
		mode = state.Sim
	}
	now := attempt{
		Name: opts.Name, Address: opts.Address, Source: from.id, From: opts.From,
		Fleet: cmp.Or(from.record.Fleet, fleet, "default"), Mode: cmp.Or(from.record.Mode, mode, state.Real),
	}
	if fleet != "" && fleet != now.Fleet || mode != "" && mode != now.Mode {
		return now, fmt.Errorf("%s has fleet %s on %s hosts: leave out -fleet and -simulate, and such settings in %s",
			opts.From, now.Fleet, now.Mode, m.ConfigFile)
	}
	if from.id == "" && !fleetName().MatchString(now.Fleet) { // No folder could name it, and it can't be renamed.
		return now, fmt.Errorf("fleet %q: want at most 63 letters, digits, dots, dashes and underscores", now.Fleet)
	}
	if earlier == nil {
		return now, nil
	}
	now.From = earlier.From
	if now != *earlier {
		return now, &wire.Error{
			Code: wire.CodeRefused, Message: "an init with other arguments was interrupted here; nothing was changed",
			Detail: []string{fmt.Sprintf("Repeat it with name %s, address %s, fleet %s, %s hosts and -from %q.",
				earlier.Name, earlier.Address, earlier.Fleet, earlier.Mode, earlier.From),
				"Or move " + m.DataDir + " away. If a folder's fleet was moved, " + stagedFile + " in there has it."},
		}
	}
	return now, nil
}

// chooseKey returns the secrets key: the one that is named, that of the fleet, the one that is here, or a new one.
func (m *Machine) chooseKey(opts InitOptions, from *source) (key *seal.Key, err error) {
	switch key = from.key; {
	case opts.KeyFile != "":
		key, err = seal.LoadFile(opts.KeyFile)
	case opts.NewKey:
		return seal.NewKey(), nil
	case key == nil:
		if key, err = seal.LoadFile(m.configPath(secretsFile)); errors.Is(err, seal.ErrNoKey) {
			key, err = seal.NewKey(), nil
		}
	}
	if err != nil {
		return nil, err
	}
	return key, from.checkKey(key)
}

// founding is the part of Init that follows its checks.
type founding struct {
	*Machine
	opts      InitOptions
	attempt   attempt
	from      *source
	key       *seal.Key
	authority *pki.Authority
	result    Founded
}

func (f *founding) run(ctx context.Context) error {
	private, err := f.loadKey()
	if err != nil {
		return err
	}
	cert, err := f.authority.Certify(f.opts.request(), &private.PublicKey, time.Now())
	if err != nil {
		return err
	}
	f.result = Founded{
		Name: f.opts.Name, Address: f.opts.Address, Fleet: f.attempt.Fleet, Config: f.ConfigFile,
		SecretsKey: f.configPath(secretsFile), Expires: time.Now().Add(f.opts.Expires).Truncate(time.Second),
		NeedsSurvey: f.from.id != "" && !f.from.isMoved, JoinTokens: []string{},
	}
	if err := f.writeRecord(ctx, pki.SeriesOf(&private.PublicKey)); err != nil {
		return err
	}
	sshKey, err := newSSHKey()
	if err != nil {
		return err
	}
	f.result.SSHKey, err = f.writeSSH(sshKey, "")
	if err != nil {
		return err
	}
	return f.finish(f.member(), f.authority.Cert.Raw, cert.Raw)
}

// member returns the server's settings. It only ever joins, so that it begins no second cluster if it loses its record.
func (f *founding) member() config.Member {
	member := f.opts.member()
	member.RetryJoin = []string{f.opts.Address}
	member.Shared = map[string]string{
		"fleet": config.Quote(f.attempt.Fleet), "timeouts": config.Quote(f.draft.Text("timeouts")),
		"archives": "true",
	}
	if f.attempt.Mode == state.Sim {
		hosts, _ := filepath.Abs(cmp.Or(f.from.simDir, f.dataPath("hosts")))
		member.Shared["mode"], member.Shared["sim_dir"] = config.Quote(string(state.Sim)), config.Quote(hosts)
	}
	if f.opts.Lifetime != 0 {
		member.Lifetime = f.opts.Lifetime.String()
	}
	return member
}

// writeRecord begins a cluster of this member alone, without a network, and puts the authority and tokens in it.
func (f *founding) writeRecord(ctx context.Context, series string) (err error) {
	alone := &cluster.Membership{ID: f.opts.Name, Network: cluster.Offline(f.opts.Address), BootstrapExpect: 1}
	if f.from.id != "" {
		alone.Restore = f.dataPath(stagedFile)
	}
	node, err := cluster.Open(ctx, f.DataDir, cluster.Options{
		Membership: alone, Mode: f.attempt.Mode, Fleet: f.attempt.Fleet,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()
	if _, _, err := node.Leadership(ctx); err != nil {
		return err
	}
	if err := node.AwaitFloor(ctx); err != nil {
		return err
	}
	sealed, err := enroll.SealAuthority(f.authority, f.key)
	if err != nil {
		return err
	}
	commands := []state.Enroll{
		{Found: &state.Founding{Authority: sealed, First: state.Enrolled{Series: series, Name: f.opts.Name}}},
	}
	for i := range f.opts.Servers {
		entry := &state.JoinToken{Login: i == 0, Expires: f.result.Expires}
		if text := enroll.NewToken(entry, &sealed, []string{f.opts.Address}).Text(); entry.Login {
			f.result.LoginToken = text
		} else {
			f.result.JoinTokens = append(f.result.JoinTokens, text)
		}
		commands = append(commands, state.Enroll{CreateToken: entry})
	}
	for _, command := range commands {
		command.By = "server init"
		if result, err := node.Propose(ctx, state.Command{Enroll: &command}); err != nil {
			return err
		} else if result.Refused != nil {
			return result.Refused
		}
	}
	f.result.Record = node.State()
	return nil
}
