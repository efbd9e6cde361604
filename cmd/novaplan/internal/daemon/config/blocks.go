package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/textfile"
)

// The names of the blocks that belong to the fleet. A receiver's name follows NotifyPrefix.
const (
	RepositoryBlock = "repository"
	OIDCBlock       = "oidc"
	ArchiveBlock    = "archive"
	NotifyPrefix    = "notify."
)

// CommandText is the whole Text of a notify block that runs a program, because programs stay local.
const CommandText = "command"

// Block is a block that belongs to the fleet, in the form in which it travels between members.
type Block struct {
	// Text is HCL without comments, in a fixed order, and with the content of files in place of their names. It has
	// secrets. Members tell an edit by it, so the same block must have the same Text in every release.
	Text    string
	Summary string // for people, without secrets
}

const (
	contentPrefix = "base64:" // marks the content of a file in a Text
	// maxPublicFile is the size in bytes above which a file of certificates or signers travels as its path.
	maxPublicFile = 16 << 10
)

// portable is a block whose attributes are evaluated, and no longer depend on the file's folder.
type portable struct {
	head   string
	values map[string]cty.Value
	blocks []*portable
}

// String returns the block as HCL.
func (p *portable) String() string {
	var text strings.Builder
	text.WriteString(p.head + " {\n")
	for _, name := range slices.Sorted(maps.Keys(p.values)) {
		fmt.Fprintf(&text, "%s = %s\n", name, hclwrite.TokensForValue(p.values[name]).Bytes())
	}
	for _, inner := range p.blocks {
		text.WriteString(inner.String())
	}
	return text.String() + "}\n"
}

func (p *portable) runsProgram() bool { return len(p.blocks) > 0 && p.blocks[0].head == "command" }

// keepFleetBlocks stores the portable form of the fleet's blocks among those that were read without mistakes.
func (r *reader) keepFleetBlocks(blocks hcl.Blocks) {
	for _, block := range blocks {
		name := strings.Join(append([]string{block.Type}, block.Labels...), ".")
		if !slices.Contains([]string{RepositoryBlock, OIDCBlock, ArchiveBlock, "notify"}, block.Type) {
			continue
		}
		if r.c.portable == nil {
			r.c.portable = map[string]*portable{}
		}
		r.c.portable[name] = r.makePortable(block)
	}
	if repo := r.c.Repository; repo != nil && filepath.IsAbs(repo.URL()) {
		values := r.c.portable[RepositoryBlock].values
		delete(values, "url_file")
		values["url"] = cty.StringVal(repo.URL())
	}
}

func (r *reader) makePortable(block *hcl.Block) *portable {
	p, content := &portable{head: block.Type, values: map[string]cty.Value{}}, r.contents[block.Body]
	for _, label := range block.Labels {
		p.head += " " + Quote(label)
	}
	for name, attr := range content.Attributes {
		p.values[name], _ = attr.Expr.Value(r.scope()) // It has been evaluated before.
		if !strings.HasSuffix(name, "_file") && name != "allowed_signers" && name != "gpg_home" {
			continue
		}
		path, _ := convert.Convert(p.values[name], cty.String)
		value, err := r.carryFile(name, path.AsString())
		if err != nil {
			r.errorf(attr.Expr.Range(), "Wrong value for "+name, "%s.", err)
		}
		p.values[name] = cty.StringVal(value)
	}
	for _, inner := range content.Blocks {
		p.blocks = append(p.blocks, r.makePortable(inner))
	}
	return p
}

// carryFile returns the value with which an attribute that names a file or folder travels.
func (r *reader) carryFile(name, path string) (string, error) {
	if name != "ca_file" && strings.HasSuffix(name, "_file") {
		secret, err := r.readFile(path)
		return encodeContent([]byte(secret)), err
	}
	path, err := filepath.Abs(r.resolvePath(path))
	if err != nil || name == "gpg_home" {
		return path, err
	}
	if value, err := carryPublicFile(path); err == nil {
		return value, nil
	}
	return path, nil // Only the server's user may be able to read it.
}

func carryPublicFile(path string) (string, error) {
	data, err := textfile.Read(path)
	if len(data) > maxPublicFile {
		return path, nil
	}
	return encodeContent(data), err
}

func encodeContent(data []byte) string {
	return contentPrefix + base64.StdEncoding.EncodeToString(data)
}

// decodeContent is the inverse of encodeContent. It reports false for a path.
func decodeContent(value string) ([]byte, bool) {
	encoded, isContent := strings.CutPrefix(value, contentPrefix)
	data, err := base64.StdEncoding.DecodeString(encoded)
	return data, isContent && err == nil
}

// FleetBlocks returns the blocks that belong to the fleet, by name. Each call reads allowed_signers again, since a key
// that is taken out of it must stop counting without a reload. It is not safe for concurrent use.
func (c *Config) FleetBlocks() map[string]Block {
	blocks := map[string]Block{}
	if repo := c.Repository; repo != nil {
		p := c.portable[RepositoryBlock]
		if repo.AllowedSigners != "" {
			c.signers = cmp.Or(c.signers, &signersFile{})
			if signers, ok := c.signers.read(repo.AllowedSigners); ok {
				p.values["allowed_signers"] = cty.StringVal(signers)
			}
		}
		blocks[RepositoryBlock] = Block{p.String(), repo.summary(p.values["allowed_signers"])}
	}
	if o := c.OIDC; o != nil {
		summary := fmt.Sprintf("client %.100s of %.200s", o.ClientID, o.Issuer)
		blocks[OIDCBlock] = Block{c.portable[OIDCBlock].String(), summary}
	}
	if a := c.Archive; a != nil {
		p := c.portable[ArchiveBlock]
		dir, _ := convert.Convert(p.values["dir"], cty.String)
		blocks[ArchiveBlock] = Block{p.String(), fmt.Sprintf("every %s into %.300s", a.Interval, dir.AsString())}
	}
	for _, n := range c.Notify {
		b := Block{Text: c.portable[NotifyPrefix+n.Name].String()}
		switch t := n.Transport.(type) {
		case *notify.Webhook: // Even the host in its URL may be a secret.
			b.Summary = "webhook in the format " + cmp.Or(t.Format, notify.DefaultFormat)
		case *notify.Mail:
			b.Summary = "mail through " + t.Server
		default:
			b = Block{CommandText, "a command, which each server needs in its own file"}
		}
		blocks[NotifyPrefix+n.Name] = b
	}
	return blocks
}

// summary names the branch and the keys that must sign it, so that equal summaries mean equal trust.
func (r *Repository) summary(signers cty.Value) string {
	text := r.String()
	if r.AllowedSigners != "" {
		text += fmt.Sprintf(", signed (keys %.6x)", sha256.Sum256([]byte(signers.AsString())))
	}
	if r.GPGHome != "" {
		text += fmt.Sprintf(", signed (keys in %.300s)", r.GPGHome)
	}
	return text
}

// ReadBlock returns a configuration that has only the block of a Text. A relative folder for archives is taken from
// that of c's file. A Text can name no program, and no file with a secret.
func (c *Config) ReadBlock(text string) (*Config, error) {
	file, diags := hclsyntax.ParseConfig([]byte(text), "", hcl.InitialPos)
	if diags.HasErrors() {
		return nil, errors.New("it is damaged") // The diagnostics may quote a secret.
	}
	r := newReader(c.dir, nil)
	r.isPortable = true
	r.read(file.Body)
	for _, d := range r.diags {
		if d.Severity == hcl.DiagError {
			return nil, fmt.Errorf("%s: %.200s", d.Summary, strings.TrimSuffix(d.Detail, "."))
		}
	}
	return r.c, nil
}
