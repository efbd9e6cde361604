package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec/lang"
)

// maxFileSize limits the size of server.hcl, in bytes.
const maxFileSize = 1 << 20

// Read reads server.hcl and returns all its diagnostics, with the files for their snippets. The Config is nil if the
// file cannot be parsed.
func Read(path string) (c *Config, files map[string]*hcl.File, diags hcl.Diagnostics) {
	src, err := textfile.Read(path)
	if err != nil {
		return nil, nil, hcl.Diagnostics{{
			Severity: hcl.DiagError, Summary: "Can't read the configuration",
			Detail: fmt.Sprintf("%s: %s. Name the file with -config; an empty one is enough for one server on "+
				"this machine.", path, render.WithoutPath(err)),
		}}
	}
	if len(src) > maxFileSize {
		return nil, nil, hcl.Diagnostics{
			{Severity: hcl.DiagError, Summary: "Not a configuration",
				Detail: fmt.Sprintf("%s is larger than 1 MiB.", path)},
		}
	}
	file, diags := lang.Parse(path, src)
	files = map[string]*hcl.File{path: file}
	if diags.HasErrors() {
		return nil, files, diags
	}
	r := newReader(filepath.Dir(path), src)
	r.read(file.Body)
	if !r.diags.HasErrors() {
		r.keepFleetBlocks(r.contents[file.Body].Blocks)
		r.diags = append(r.diags, r.c.complete()...)
	}
	slices.SortStableFunc(r.diags, func(a, b *hcl.Diagnostic) int { return cmp.Compare(lineOf(a), lineOf(b)) })
	return r.c, files, r.diags
}

// FindMistake returns the place and the kind of the first mistake in a file, or "". It quotes no value, which may be a
// secret.
func FindMistake(path string) string {
	_, _, diags := Read(path)
	for _, d := range diags {
		if d.Severity == hcl.DiagError && d.Subject != nil {
			return fmt.Sprintf("%s:%d: %s", path, lineOf(d), d.Summary)
		} else if d.Severity == hcl.DiagError {
			return path + ": " + d.Summary
		}
	}
	return ""
}

// lineOf returns the line of a diagnostic, or 0.
func lineOf(d *hcl.Diagnostic) int {
	if d.Subject == nil {
		return 0
	}
	return d.Subject.Start.Line
}

// reader fills a configuration from HCL.
type reader struct {
	dir        string // the base of relative paths
	isPortable bool   // the source is the Text of a Block
	c          *Config
	contents   map[hcl.Body]*hcl.BodyContent // of the bodies that were read
	attribute  *hcl.Attribute                // the one that is being set
	diags      hcl.Diagnostics
}

func newReader(dir string, source []byte) *reader {
	return &reader{
		dir: dir, c: &Config{ranges: map[string]hcl.Range{}, source: source, dir: dir},
		contents: map[hcl.Body]*hcl.BodyContent{},
	}
}

// attribute describes one attribute of server.hcl and how to store its value.
type attribute struct {
	name string
	kind cty.Type
	set  func(r *reader, v cty.Value) error
}

func setText(field func(*Config) *string) func(*reader, cty.Value) error {
	return func(r *reader, v cty.Value) error { *field(r.c) = v.AsString(); return nil }
}

// setEnum returns a setter that accepts one of the given words.
func setEnum(field func(*Config) *string, words ...string) func(*reader, cty.Value) error {
	return func(r *reader, v cty.Value) error {
		if !slices.Contains(words, v.AsString()) {
			return fmt.Errorf("%q: want %s", v.AsString(), strings.Join(words, ", "))
		}
		*field(r.c) = v.AsString()
		return nil
	}
}

// setDuration returns a setter for a duration with a lower bound.
func setDuration(
	least time.Duration, field func(*Config) *time.Duration,
) func(*reader, cty.Value) error {
	return func(r *reader, v cty.Value) error {
		d, err := lang.ParseDuration(v.AsString())
		if err != nil {
			return err
		}
		if d < least {
			return fmt.Errorf("%q: want %s or more", v.AsString(), least)
		}
		*field(r.c) = max(d, time.Nanosecond) // Zero would select the default.
		return nil
	}
}

func setHostTimeouts(r *reader, v cty.Value) error {
	for stage, duration := range v.Elements() {
		if duration.IsNull() {
			continue
		}
		if err := r.c.HostTimeouts.Set(stage.AsString(), duration.AsString()); err != nil {
			return err
		}
	}
	return nil
}

// serverAttributes returns the top-level attributes of server.hcl.
func serverAttributes() []attribute {
	return []attribute{
		{"name", cty.String, setText(func(c *Config) *string { return &c.Name })},
		{"fleet", cty.String, setText(func(c *Config) *string { return &c.Fleet })},
		{"mode", cty.String, setEnum(func(c *Config) *string { return (*string)(&c.Mode) }, string(state.Real),
			string(state.Sim))},
		{"data_dir", cty.String, setPath(func(c *Config) *string { return &c.DataDir })},
		{"spec_dir", cty.String, setPath(func(c *Config) *string { return &c.SpecDir })},
		{"backup_dir", cty.String, setPath(func(c *Config) *string { return &c.BackupDir })},
		{"sim_dir", cty.String, setPath(func(c *Config) *string { return &c.SimDir })},
		{"archives", cty.Bool, func(r *reader, v cty.Value) error { r.c.KeepsArchives = v.True(); return nil }},
		{"secrets_key", cty.String, setPath(func(c *Config) *string { return &c.SecretsKey })},
		{"address", cty.String, setText(func(c *Config) *string { return &c.Address })},
		{"advertise", cty.String, setText(func(c *Config) *string { return &c.Advertise })},
		{"timeouts", cty.String, setEnum(func(c *Config) *string {
			return (*string)(&c.Profile)
		}, string(cluster.LAN), string(cluster.WAN))},
		{"metrics", cty.String,
			setEnum(func(c *Config) *string { return &c.Metrics }, MetricsAuthenticated, MetricsOpen, MetricsOff)},
		{"instance_metrics", cty.String,
			setEnum(func(c *Config) *string { return &c.InstanceMetrics }, InstancesDiffering, InstancesAll)},
		{"bootstrap_expect", cty.Number, func(r *reader, v cty.Value) error {
			n, exact := v.AsBigFloat().Int64()
			if exact != 0 {
				return fmt.Errorf("%s: want a whole number", v.AsBigFloat().Text('g', 10))
			}
			r.c.Expect = int(n)
			return nil
		}},
		{"retry_join", cty.List(cty.String), func(r *reader, v cty.Value) error {
			for _, a := range v.AsValueSlice() {
				if a.IsNull() {
					return errors.New("an address is null")
				}
				r.c.RetryJoin = append(r.c.RetryJoin, a.AsString())
			}
			return nil
		}},
		{"runs_on", cty.String, setText(func(c *Config) *string { return &c.RunsOn })},
		{"request_memory", cty.String, setRequestMemory},
		{"upload_quota", cty.String, setUploadQuota},
		{"image_sources", cty.List(cty.String), setImageSources},
		{"grace", cty.String, setDuration(0, func(c *Config) *time.Duration { return &c.Grace })},
		{"look_interval", cty.String,
			setDuration(MinObserveInterval, func(c *Config) *time.Duration { return &c.ObserveInterval })},
		{"host_timeouts", cty.Map(cty.String), setHostTimeouts},
		{"usage_interval", cty.String, setUsageInterval},
		{"public_url", cty.String, setPublicURL},
		{"console_frame_origins", cty.List(cty.String), setConsoleFrameOrigins},
		{"console_ttl", cty.String, setLifetime(day, func(c *Config) *time.Duration { return &c.Page.LinkLifetime })},
		{"session_lifetime", cty.String,
			setLifetime(30*day, func(c *Config) *time.Duration { return &c.Page.SessionLifetime })},
	}
}

func tlsAttributes() []attribute {
	return []attribute{
		{"ca", cty.String, setPath(func(c *Config) *string { return &c.TLS.CA })},
		{"cert", cty.String, setPath(func(c *Config) *string { return &c.TLS.Cert })},
		{"key", cty.String, setPath(func(c *Config) *string { return &c.TLS.Key })},
	}
}

func logAttributes() []attribute {
	return []attribute{
		{"audit_file", cty.String, setPath(func(c *Config) *string { return &c.AuditFile })},
		{"audit_syslog", cty.String, setPath(func(c *Config) *string { return &c.AuditSyslog })},
		{"level", cty.String, func(r *reader, v cty.Value) error {
			if err := r.c.LogLevel.UnmarshalText([]byte(v.AsString())); err != nil || r.c.LogLevel < slog.LevelDebug ||
				r.c.LogLevel > slog.LevelError {
				return fmt.Errorf("%q: want debug, info, warn or error", v.AsString())
			}
			return nil
		}},
		{"format", cty.String, func(r *reader, v cty.Value) error {
			r.c.LogJSON = v.AsString() == "json"
			if !r.c.LogJSON && v.AsString() != "text" {
				return fmt.Errorf("%q: want text or json", v.AsString())
			}
			return nil
		}},
	}
}

func (r *reader) read(body hcl.Body) {
	schema := schemaOf(serverAttributes())
	schema.Blocks = []hcl.BlockHeaderSchema{
		{Type: "tls"}, {Type: "log"}, {Type: "settings"}, {Type: "archive"}, {Type: "oidc"}, {Type: "repository"},
		{Type: "notify", LabelNames: []string{"name"}},
	}
	content := r.readBody(body, schema, serverAttributes())
	seen := map[string]bool{}
	for _, block := range content.Blocks {
		if block.Type == "notify" {
			r.readNotify(block)
			continue
		}
		if seen[block.Type] {
			r.errorf(block.DefRange, "A second "+block.Type+" block", "There is one already.")
			continue
		}
		seen[block.Type] = true
		r.c.ranges[block.Type] = block.DefRange
		switch block.Type {
		case "archive":
			r.readArchive(block)
			continue
		case "repository":
			r.readRepository(block)
			continue
		case "oidc":
			r.readOIDC(block)
			continue
		case "log":
			r.readBody(block.Body, schemaOf(logAttributes()), logAttributes())
			continue
		case "settings":
			r.c.Settings = &state.Settings{}
			r.readBody(block.Body, schemaOf(settingsAttributes()), settingsAttributes())
			continue
		}
		r.c.TLS = &pki.Files{}
		attributes := append(tlsAttributes(), renewalAttributes()...)
		inside := r.readBody(block.Body, schemaOf(attributes), attributes)
		for _, s := range tlsAttributes() {
			if inside.Attributes[s.name] == nil {
				r.errorf(block.DefRange, "Missing "+s.name, "tls wants ca (the authority's certificate), "+
					"cert and key (this server's). novaplan tls makes them.")
			}
		}
	}
}

func schemaOf(settings []attribute) *hcl.BodySchema {
	schema := &hcl.BodySchema{}
	for _, s := range settings {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: s.name})
	}
	return schema
}

func (r *reader) readBody(body hcl.Body, schema *hcl.BodySchema, settings []attribute) *hcl.BodyContent {
	content, diags := body.Content(schema)
	r.contents[body] = content
	r.diags = append(r.diags, diags...)
	for _, s := range settings {
		if attr := content.Attributes[s.name]; attr != nil {
			r.readAttribute(attr, s)
		}
	}
	return content
}

func (r *reader) readAttribute(attr *hcl.Attribute, s attribute) {
	value, diags := attr.Expr.Value(r.scope())
	if word := hcl.ExprAsKeyword(attr.Expr); diags.HasErrors() && word != "" {
		r.errorf(attr.Expr.Range(), "Wrong value for "+s.name, "Write it in quotes: %q.", word)
		return
	}
	if diags.HasErrors() {
		r.diags = append(r.diags, diags...)
		return
	}
	r.attribute, r.c.ranges[s.name] = attr, attr.Expr.Range()
	converted, err := convert.Convert(value, s.kind)
	switch {
	case err != nil:
		r.errorf(attr.Expr.Range(), "Wrong value for "+s.name, "%s.", err)
		return
	case converted.IsNull() || !converted.IsWhollyKnown():
		r.errorf(attr.Expr.Range(), "Wrong value for "+s.name, "It is null; leave the line out for the default.")
		return
	}
	if err := s.set(r, converted); err != nil {
		r.errorf(attr.Expr.Range(), "Wrong value for "+s.name, "%s.", err)
	}
}

func (r *reader) errorf(at hcl.Range, summary, detail string, args ...any) {
	r.diags = append(r.diags, &hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(detail, args...), Subject: &at,
	})
}

// scope returns the variables that expressions can use: only the folder of systemd's credentials.
func (r *reader) scope() *hcl.EvalContext {
	vars := map[string]cty.Value{}
	if dir := os.Getenv("CREDENTIALS_DIRECTORY"); dir != "" {
		vars["credentials"] = cty.StringVal(dir)
	}
	return &hcl.EvalContext{Variables: vars}
}
