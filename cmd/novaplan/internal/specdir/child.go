package specdir

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/lang/patch"
	"github.com/novaplan/novaplan/spec/watch"
	"github.com/novaplan/novaplan/spec/whatif"
)

// request is the input of the child. It carries the values of variables, because other processes can see command lines
// and environments.
type request struct {
	Dir      string            `json:"dir"`
	Vars     map[string]string `json:"vars,omitempty"`
	VarFiles []string          `json:"var_files,omitempty"`
	Env      []string          `json:"env,omitempty"` // NOVAPLAN_VAR_x only
	Version  string            `json:"version,omitempty"`
	Color    bool              `json:"color,omitempty"`
	Width    int               `json:"width,omitempty"`
	Limits   Limits            `json:"limits"`
	Change   *whatif.Change    `json:"change,omitempty"`

	AllowUnset bool `json:"allow_unset,omitempty"`

	// Catalog has the fleet's shared blocks. With MayAskCatalog instead, the child gives up as soon as the folder needs
	// it; see Result.NeedsCatalog.
	Catalog       *wire.Spec `json:"catalog,omitempty"`
	MayAskCatalog bool       `json:"may_ask_catalog,omitempty"`

	// Unconfined lets the child read what the parent could; see Loader.Unconfined.
	Unconfined bool `json:"unconfined,omitempty"`
	// Commit is described at lang.Options.
	Commit string `json:"commit,omitempty"`
	// Trial means that the parent only wants to know whether it can safely evaluate the folder itself. The child then
	// returns no spec.
	Trial bool `json:"trial,omitempty"`
	// Upload means that nobody watches the folder. The result then has no text and no digests, which would be taken
	// even of the files outside that the spec was refused.
	Upload bool `json:"upload,omitempty"`
	// Draft means that an editor asks, whose unsaved files are in Overlay. The result has only diagnostics.
	Draft   bool              `json:"draft,omitempty"`
	Overlay map[string][]byte `json:"overlay,omitempty"`

	check func(*lang.Folder) hcl.Diagnostics // see RunChildWith
}

// maxRequest limits the size of a request, in bytes.
const maxRequest = 16 << 20

// RunChild is the main function of the child process: it reads a request from in, imposes the limits on this
// process, and writes the Result to out.
func RunChild(ctx context.Context, in io.Reader, out io.Writer, dir string) error {
	return RunChildWith(ctx, in, out, dir, nil)
}

// RunChildWith is RunChild with a further check of a draft that has no errors.
func RunChildWith(
	ctx context.Context, in io.Reader, out io.Writer, dir string, check func(*lang.Folder) hcl.Diagnostics,
) error {
	req := request{check: check}
	if err := json.NewDecoder(io.LimitReader(in, maxRequest)).Decode(&req); err != nil {
		return fmt.Errorf("evaluate: request on standard input: %w", err)
	}
	if req.Dir != dir {
		return errors.New("evaluate is for novaplan itself; `novaplan validate` checks a spec")
	}
	if err := req.Limits.impose(); err != nil {
		return fmt.Errorf("evaluate: limits: %w", err)
	}
	if !req.Unconfined || req.Draft { // Otherwise a module from git may have to be copied to the cache.
		if err := platform.ForbidWrites(); err != nil {
			return fmt.Errorf("evaluate: limits: %w", err)
		}
	}
	result, err := req.evaluate(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(result)
}

func (r *request) evaluate(ctx context.Context) (*Result, error) {
	opts := lang.Options{Vars: r.Vars, VarFiles: r.VarFiles, Env: r.Env, Version: r.Version, Confined: !r.Unconfined}
	opts.AllowUnset, opts.Offline, opts.Overlay, opts.Commit = r.AllowUnset, r.Draft, r.Overlay, r.Commit
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	opts.Catalog = sync.OnceValues(func() (*spec.Spec, error) {
		if r.MayAskCatalog {
			giveUp(errNeedsCatalog)
		}
		if r.Catalog == nil {
			return nil, nil
		}
		return api.DecodeSpec(r.Catalog)
	})
	result, err := r.evaluateWith(ctx, opts)
	if errors.Is(context.Cause(ctx), errNeedsCatalog) {
		return &Result{Format: resultFormat, NeedsCatalog: true}, nil
	}
	return result, err
}

var errNeedsCatalog = errors.New("the folder needs the catalog")

func (r *request) evaluateWith(ctx context.Context, opts lang.Options) (*Result, error) {
	folder, diags := lang.Load(ctx, r.Dir, opts)
	if r.Draft {
		return r.draftResult(folder, diags), nil
	}
	result := &Result{
		Stack:  Stack{Name: folder.Spec.Stack, Hostless: folder.Spec.Tenant},
		Format: resultFormat, Diagnostics: lang.ToJSON(diags, folder.Files),
		Files: map[string]watch.Sum{}, Reads: map[string]watch.Sum{}, Misnamed: folder.Beside(),
		Touched: folder.Touched(),
	}
	if !r.Upload {
		if err := r.describeFolder(result, folder, diags); err != nil {
			return nil, err
		}
	}
	if diags.HasErrors() || r.Trial {
		return result, nil
	}
	result.Inputs = InputsOf(folder)
	s := folder.Spec
	var err error
	if r.Change != nil {
		result.Outcome, err = patch.Find(ctx, folder, opts, *r.Change)
		if err != nil {
			result.Obstacle = err.Error()
			return result, nil
		}
		if s = result.Outcome.Spec; s == nil {
			return result, nil
		}
	}
	*s = *s.MapSecrets(exposeSecret)
	result.Spec, err = api.EncodeSpec(s)
	return result, err
}

// describeFolder adds the text of the diagnostics and the digests of files to a result.
func (r *request) describeFolder(result *Result, folder *lang.Folder, diags hcl.Diagnostics) error {
	var text bytes.Buffer
	diags = cli.LocalDiagnostics(folder, diags)
	if err := lang.WriteText(&text, diags, folder.Files, lang.TextOptions{Color: r.Color, Width: r.Width}); err != nil {
		return err
	}
	result.Text = text.String()
	for name, content := range folder.Saved() {
		result.Files[name] = watch.SumOf(content)
	}
	for path, content := range folder.Reads() {
		result.Reads[path] = watch.SumAt(path)
		if content != nil {
			result.Reads[path] = watch.SumOf(content) // The file may have changed since it was evaluated.
		}
	}
	for _, path := range r.VarFiles {
		if abs, err := filepath.Abs(path); err == nil && !isDescriptorPath(abs) {
			result.Reads[abs] = watch.SumAt(abs)
		}
	}
	return nil
}

// exposeSecret stores the plain text of a secret in its Sealed field, so that it survives encoding for the pipe.
func exposeSecret(s spec.Secret) spec.Secret {
	plain, set := s.Plain()
	if !set {
		return s
	}
	id := sha256.Sum256([]byte(plain))
	return spec.Secret{HMAC: id[:], Sealed: []byte(plain)}
}

// restoreSecret is the inverse of exposeSecret.
func restoreSecret(s spec.Secret) spec.Secret {
	if len(s.HMAC) == 0 {
		return s
	}
	return spec.NewSecret(string(s.Sealed))
}
