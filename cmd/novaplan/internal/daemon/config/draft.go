package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/textfile"
)

// sharedAttributes are those that a new member takes over from the leader. None of them names a file.
var sharedAttributes = []string{
	"fleet", "mode", "timeouts", "metrics", "instance_metrics", "upload_quota", "image_sources", "grace",
	"look_interval", "host_timeouts", "usage_interval", "public_url", "console_frame_origins", "console_ttl",
	"session_lifetime", "archives",
}

// Shared returns the attributes that a new member takes over, as HCL.
func (c *Config) Shared() map[string]string {
	attributes := map[string]string{}
	for _, name := range sharedAttributes {
		if at, set := c.ranges[name]; set {
			attributes[name] = string(at.SliceBytes(c.source))
		}
	}
	for name, dir := range map[string]string{"backup_dir": c.BackupDir, "sim_dir": c.SimDir} {
		if _, set := c.ranges[name]; set && dir != "" {
			dir, _ = filepath.Abs(dir)
			attributes[name] = Quote(dir)
		}
	}
	return attributes
}

// NotShared returns the names of the settings that a new member may need too, and gets neither from Shared nor from a
// record.
func (c *Config) NotShared() (names []string) {
	if c.SpecDir != "" {
		names = append(names, "spec_dir")
	}
	for _, name := range slices.Sorted(maps.Keys(c.portable)) {
		if c.portable[name].runsProgram() {
			names = append(names, name)
		}
	}
	return names
}

// Quote returns a text as an HCL string.
func Quote(text string) string { return string(hclwrite.TokensForValue(cty.StringVal(text)).Bytes()) }

// Draft is a server.hcl that init or join completes. What the user has written in it stays.
type Draft struct {
	source []byte
	body   *hclsyntax.Body
}

// memberAttributes are those that init and join write anew, besides the tls block.
var memberAttributes = []string{"name", "address", "advertise", "bootstrap_expect", "retry_join", "secrets_key"}

// ReadDraft reads a configuration, which need not exist. It refuses one that describes a member made by hand.
func ReadDraft(path string) (*Draft, error) {
	source, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, diags := hclsyntax.ParseConfig(source, path, hcl.InitialPos)
	if diags.HasErrors() {
		return nil, diags
	}
	d := &Draft{source: source, body: file.Body.(*hclsyntax.Body)}
	found := slices.DeleteFunc(slices.Clone(memberAttributes),
		func(n string) bool { return d.body.Attributes[n] == nil })
	for _, block := range d.body.Blocks {
		if block.Type == "tls" && block.Body.Attributes["renew"] != nil {
			return d, nil
		} else if block.Type == "tls" {
			found = append(found, "tls")
		}
	}
	if len(found) > 0 {
		return nil, fmt.Errorf("%s sets %s, as for a server that is set up by hand: remove that, or move the file away",
			path, found[0])
	}
	return d, nil
}

// Text returns the value of an attribute that is a plain string, or "".
func (d *Draft) Text(name string) string {
	if a := d.body.Attributes[name]; a != nil {
		if v, diags := a.Expr.Value(nil); !diags.HasErrors() && v.Type() == cty.String && !v.IsNull() {
			return v.AsString()
		}
	}
	return ""
}

// Member is what init and join write into server.hcl. Paths may be relative to that file.
type Member struct {
	Address, Advertise string
	RetryJoin          []string
	DataDir            string
	SecretsKey         string
	CA, Cert, Key      string
	Lifetime           string
	Names              []string
	// Shared is as Config.Shared returns it. The draft's own values win, except where members must agree.
	Shared map[string]string
}

const draftHead = "# This server's place in its cluster, written by novaplan server init or join. You may edit it.\n"

// Complete returns the text of the draft with a member's settings at its top.
func (d *Draft) Complete(m Member) ([]byte, error) {
	rest, diags := hclwrite.ParseConfig(bytes.Replace(d.source, []byte(draftHead), nil, 1), "", hcl.InitialPos)
	if diags.HasErrors() {
		return nil, diags
	}
	for _, name := range slices.Concat(memberAttributes, []string{"fleet", "mode", "timeouts"}) {
		rest.Body().RemoveAttribute(name)
	}
	if block := rest.Body().FirstMatchingBlock("tls", nil); block != nil {
		rest.Body().RemoveBlock(block)
	}
	text := bytes.NewBufferString(draftHead)
	set := func(name, value string) {
		if value != `""` && value != "[]" && rest.Body().GetAttribute(name) == nil {
			fmt.Fprintf(text, "%s = %s\n", name, value)
		}
	}
	set("address", Quote(m.Address))
	set("advertise", Quote(m.Advertise))
	set("retry_join", quoteList(m.RetryJoin))
	set("data_dir", Quote(m.DataDir))
	set("secrets_key", Quote(m.SecretsKey))
	for _, name := range slices.Sorted(maps.Keys(m.Shared)) {
		if slices.Contains(sharedAttributes, name) || name == "backup_dir" || name == "sim_dir" {
			set(name, m.Shared[name])
		}
	}
	fmt.Fprintf(text, "tls {\nca = %s\ncert = %s\nkey = %s\nrenew = true\n", Quote(m.CA), Quote(m.Cert), Quote(m.Key))
	set("lifetime", Quote(m.Lifetime))
	set("names", quoteList(m.Names))
	text.WriteString("}\n")
	whole := hclwrite.Format(text.Bytes())
	if own := bytes.TrimSpace(rest.Bytes()); len(own) > 0 {
		whole = fmt.Appendf(whole, "\n%s\n", own)
	}
	return whole, nil
}

func quoteList(texts []string) string {
	list := make([]hclwrite.Tokens, len(texts))
	for i, text := range texts {
		list[i] = hclwrite.TokensForValue(cty.StringVal(text))
	}
	return string(hclwrite.TokensForTuple(list).Bytes())
}
