package lang

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"go.yaml.in/yaml/v4"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

func checkUserData(a *arg, i *spec.Instance) {
	text, _ := i.UserData.Plain()
	if len(text) > spec.MaxUserData {
		a.invalid("It has %d bytes and may have %d (64 KiB). Let a short one fetch the rest, "+
			"or build that into the image.", len(text), spec.MaxUserData)
		return
	}
	// The elements of a block differ only in names and numbers, so checking the first ones is enough.
	const maxChecked = 100
	if a.scope.perKey && a.scope.key >= maxChecked || strings.TrimSpace(text) == "" {
		return
	}
	reason := userDataProblem(text)
	if reason == "" && hasConflictMarkers([]byte(text)) {
		reason = "It has git conflict markers: <<<<<<< and >>>>>>>. Resolve the conflict."
	}
	if name := strings.TrimSpace(text); reason != "" && len(a.refs) == 0 && !strings.ContainsAny(name, "\n{") &&
		a.isFile(name) {
		reason = fmt.Sprintf(
			"It is the name of a file, and the guest would get just that. Write file(%q) for what is in it.", name)
	}
	if reason == "" {
		return
	}
	at := a.userDataRange()
	if at == a.scope.block.def && a.rng.Start.Line > at.Start.Line {
		reason = fmt.Sprintf("user_data is in line %d. %s", a.rng.Start.Line, reason)
	}
	a.ev.warnOnce(at, "The guest won't understand its user_data", reason)
}

// isFile reports whether name is a file inside the spec's folder. It reveals nothing about files outside.
func (a *arg) isFile(name string) bool {
	_, err := readConfined(a.ev.dir, filepath.Join(a.ev.workDir, name), a.ev.lim.FileBytes)
	return err == nil
}

// userDataRange returns the range for a diagnostic about user data: the attribute if its first line shows none of the
// text, or else the block's header. Diagnostics quote their line, and the text may hold a password.
func (a *arg) userDataRange() hcl.Range { return rangeHidingText(a.expr, a.scope.block.def) }

func rangeHidingText(expr hcl.Expression, head hcl.Range) hcl.Range {
	switch e := expr.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		return e.Range()
	case *hclsyntax.FunctionCallExpr:
		if e.Name == "file" {
			return e.Range()
		}
	case *hclsyntax.TemplateExpr:
		if r := e.Range(); r.End.Line > r.Start.Line { // A heredoc's first line holds only its marker.
			return r
		}
	}
	return head
}

// cloudInitHeaders lists the case-insensitive prefixes by which cloud-init recognises user data. See "User data
// formats" in its documentation.
var cloudInitHeaders = []string{
	"#!", "#cloud-config", "#include", "#part-handler", "#cloud-boothook", "## template: jinja",
}

// windowsHeaders matches the additional headers of cloudbase-init and EC2.
var windowsHeaders = lazy.Regexp(`(?i)^(rem\s+cmd\s|#ps1(_sysnative|_x86)?\s|</?(script|powershell)>)`)

// These match YAML for the systems that read Ignition, with or without the quotes that yamlencode writes.
var (
	butaneVariant = lazy.Regexp(`"?variant"?: *["']?(fcos|flatcar|openshift|rhcos|r4e|fiot)\b`)
	ignitionKey   = lazy.Regexp(`(?m)^"?ignition"?:`)
)

// userDataProblem explains why a guest would silently ignore its user data, or returns "" if the data is usable. It
// never quotes the text, which may be sensitive.
func userDataProblem(text string) string {
	start := strings.TrimSpace(text)
	lower := strings.ToLower(start[:min(len(start), 4096)])
	firstLine, _, _ := strings.Cut(text, "\n")
	known := slices.ContainsFunc(cloudInitHeaders, func(h string) bool { return strings.HasPrefix(lower, h) })
	switch {
	case strings.HasPrefix(text, "\x1f\x8b"): // gzip
		return ""
	case strings.HasPrefix(text, "\ufeff"):
		return "It begins with a byte-order mark, which hides its first line from cloud-init. " +
			"Save the file as UTF-8 without one."
	case strings.HasPrefix(lower, "#!") && !strings.HasPrefix(text, "#!"):
		return "There is an empty line or a space before the #! of the script, so that Linux can't run it. " +
			"Begin with #!."
	case strings.HasPrefix(text, "#!") && strings.HasSuffix(firstLine, "\r"):
		return `The #! line of the script ends with \r\n, so that Linux may not find its interpreter. ` +
			`End lines with \n.`
	case strings.HasPrefix(lower, "## template: jinja"):
		return jinjaTemplateProblem(start)
	case strings.HasPrefix(lower, "#cloud-config-archive"), strings.HasPrefix(lower, "#cloud-config-jsonp"):
		return ""
	case strings.HasPrefix(lower, "#cloud-config") && spec.ProvisionerOf(start) == spec.ForTalos:
		return "It is a configuration for Talos, which ignores user data that begins like a cloud-config. " +
			"Remove the first line."
	case strings.HasPrefix(lower, "#cloud-config"):
		return cloudConfigProblem(text)
	case known || windowsHeaders().MatchString(start) || isMIME(text, lower) || spec.ProvisionerOf(start) != "":
		return ""
	case butaneVariant().MatchString(start):
		return "It is a Butane file: the guest reads the JSON that butane makes of it."
	case start[0] == '{' && strings.Contains(start, `"ignition"`), ignitionKey().MatchString(start):
		problem := "It is meant for Ignition, and isn't JSON: the guest won't boot with it."
		if err := textfile.CheckJSON(text); err != nil { // The rest of the error would quote a secret.
			place, _, _ := strings.Cut(fmt.Sprint(err), ":")
			problem += " The mistake is in its " + place + "."
		}
		return problem
	}
	return "cloud-init knows user data by its first line, and ignores it with this one. " + headerHint(start, lower)
}

// jinjaTemplateProblem checks the second line of a Jinja template, which declares the format of the result.
func jinjaTemplateProblem(start string) string {
	_, rest, _ := strings.Cut(start, "\n")
	rest = strings.ToLower(strings.TrimSpace(rest))
	if slices.ContainsFunc(cloudInitHeaders, func(h string) bool { return strings.HasPrefix(rest, h) }) {
		return ""
	}
	return "The line after ## template: jinja says what it is, such as #cloud-config, " +
		"and this one says nothing to cloud-init."
}

var mimeHeader = lazy.Regexp(`^(From |[A-Za-z][A-Za-z0-9-]*:)`)

// isMIME reports whether cloud-init finds a message with MIME headers.
func isMIME(text, lower string) bool {
	return strings.Contains(lower, "mime-version:") && mimeHeader().MatchString(text)
}

// cloudConfigProblem explains why a cloud-config is invalid, or returns "". cloud-init would only log the error inside
// the guest and continue.
func cloudConfigProblem(text string) string {
	var doc, second yaml.Node
	d := yaml.NewDecoder(strings.NewReader(text))
	err := d.Decode(&doc)
	if err == nil {
		err = d.Decode(&second)
	}
	switch {
	case err == nil:
		return "It has several documents with --- between them, and cloud-init wants one."
	case !errors.Is(err, io.EOF):
		reason := strings.TrimPrefix(err.Error(), "yaml: ")
		if strings.ContainsAny(reason, "'\"`") { // The error quotes the text.
			reason, _, _ = strings.Cut(reason, ":")
		}
		if strings.Contains(reason, "anchor") {
			return "It isn't YAML, so that cloud-init ignores it: a value that begins with * names an " +
				"undefined anchor. Put the value in quotes."
		}
		if strings.ContainsAny(reason, "'\"`") {
			reason = "the reader of YAML gives up"
		}
		return fmt.Sprintf("It isn't YAML, so that cloud-init ignores it: %s. Look at the indentation there; "+
			"it has spaces and no tabs.", reason)
	case len(doc.Content) > 0 && doc.Content[0].Kind != yaml.MappingNode && doc.Content[0].Tag != "!!null":
		return "After #cloud-config come keys with their values, such as packages: [nginx]; this is something else, " +
			"and cloud-init ignores it."
	}
	return ""
}

// headerHint returns advice for user data whose first line cloud-init doesn't recognise.
func headerHint(start, lower string) string {
	if decoded, ok := decodeBase64(start); ok {
		if strings.HasPrefix(decoded, "\x1f\x8b") {
			return "It is base64 of something compressed. Write the text itself: novaplan needs neither."
		}
		return "It is base64. Write the text itself, without base64encode: novaplan gives it to the guest as it is."
	}
	first, _, _ := strings.Cut(lower, "\n")
	spaceless := strings.ReplaceAll(strings.ReplaceAll(strings.TrimSpace(first), " ", ""), "_", "-")
	switch {
	case strings.HasPrefix(lower, "content-type: multipart"):
		return "A message of several parts has the line MIME-Version: 1.0 above its first empty line."
	case strings.Contains(lower, "\n#cloud-config"), strings.Contains(lower, "\n#!"):
		return "The line that says what it is comes second or later: move it to the top, before any comment."
	case strings.HasPrefix(spaceless, "#cloud-config"), strings.HasPrefix(spaceless, "#cloudconfig"),
		strings.HasPrefix(spaceless, "cloud-config"):
		return "Write the first line as #cloud-config, with nothing between its characters."
	}
	return "Begin with #cloud-config for YAML, or with #!/bin/sh for a script."
}

// decodeBase64 decodes s if it consists entirely of base64 and is long enough to rule out an ordinary word.
func decodeBase64(s string) (string, bool) {
	packed := strings.Join(strings.Fields(s), "")
	decoded, err := base64.StdEncoding.DecodeString(packed)
	return string(decoded), err == nil && len(packed) >= 16
}
