package lang

import (
	"bytes"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/json"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// The argument servers says where a folder is applied, like the backend of Terraform. It leaves no trace in the spec.
// Commands need it before they can evaluate the folder, so it must be a literal.

func checkServers(a *arg, _ *spec.Spec) {
	if _, problem := serversOf(a.expr); problem != "" {
		a.invalid("%s", problem)
	}
}

// maxServers limits the addresses that a folder names.
const maxServers = 32

// serversOf returns the addresses in the value of servers, or a sentence that says what is wrong with it.
func serversOf(expr hcl.Expression) (addresses []string, problem string) {
	const want = `Write a list such as ["https://alpha.example.org:8440"].`
	items, diags := hcl.ExprList(expr)
	if diags.HasErrors() || len(items) == 0 || len(items) > maxServers {
		return nil, fmt.Sprintf("servers has 1 to %d addresses, without variables or functions. %s", maxServers, want)
	}
	for _, item := range items {
		if t, ok := item.(*hclsyntax.TemplateExpr); ok && !t.IsStringLiteral() || !ok && isNativeSyntax(item) {
			return nil, "servers is read before the rest, so its addresses are plain strings. " + want
		}
		v, diags := item.Value(nil)
		if diags.HasErrors() || v.Type() != cty.String || v.IsNull() {
			return nil, "The addresses in servers are strings. " + want
		}
		if !isServerAddress(v.AsString()) {
			return nil, fmt.Sprintf("%.200q isn't the https address of a server. %s", v.AsString(), want)
		}
		addresses = append(addresses, v.AsString())
	}
	return addresses, ""
}

func isNativeSyntax(expr hcl.Expression) bool {
	_, ok := expr.(hclsyntax.Expression)
	return ok
}

// isServerAddress refuses sockets too. They need no credential, so a folder could use the rights of whoever runs it.
func isServerAddress(text string) bool {
	u, err := url.Parse(text)
	isOdd := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(",?#$`", r) }
	if err != nil || u.Hostname() == "" || u.User != nil || strings.ContainsFunc(text, isOdd) {
		return false
	}
	return u.Scheme == "https" ||
		u.Scheme == "http" && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())
}

var serversAssignment = lazy.Regexp(`servers("\s*:|\s*=|\s*/\*)`)

// ServersIn returns the addresses that a novaplan block in a file names. It returns nil if there are none, or if the
// file is no part of a spec. It evaluates nothing, and leaves other mistakes to Load.
func ServersIn(path string) ([]string, error) {
	name, lim := filepath.Base(path), Limits{}.withDefaults()
	if isIgnoredFile(name) || !strings.HasSuffix(name, SpecSuffix) && !strings.HasSuffix(name, SpecJSONSuffix) {
		return nil, nil
	}
	src, _ := readLimited(path, lim.FileBytes)
	src, _, _ = textfile.Decode(src)
	at := serversAssignment().FindIndex(src)
	if at == nil || !bytes.Contains(src, []byte("novaplan")) {
		return nil, nil
	}
	var attr *hcl.Attribute
	isSound := false
	if rest, _, ok := bytes.Cut(src[at[1]:], []byte("\n}")); ok { // The block mostly heads a file that may be long.
		attr, isSound = findServers(name, src[:at[1]+len(rest)+len("\n}")], lim)
	}
	if attr == nil || !isSound {
		attr, _ = findServers(name, src, lim)
	}
	if attr == nil {
		return nil, nil
	}
	addresses, problem := serversOf(attr.Expr)
	if problem != "" {
		return nil, fmt.Errorf("%s: %s", fileLine(attr.Range), problem)
	}
	return addresses, nil
}

// findServers returns the argument servers of a file's novaplan block, or nil, and whether the file's syntax is sound.
func findServers(name string, src []byte, lim Limits) (attr *hcl.Attribute, isSound bool) {
	var file *hcl.File
	var diags hcl.Diagnostics
	if isJSON := strings.HasSuffix(name, SpecJSONSuffix); isJSON && scanJSON(src, lim) == nil {
		file, diags = json.Parse(src, name)
	} else if !isJSON && scanExact(src, lim) == nil {
		file, diags = hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	}
	if file == nil || file.Body == nil {
		return nil, false
	}
	top, _, _ := file.Body.PartialContent(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "novaplan"}}})
	for _, b := range top.Blocks {
		content, _, _ := b.Body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "servers"}}})
		if attr := content.Attributes["servers"]; attr != nil {
			return attr, !diags.HasErrors()
		}
	}
	return nil, false
}
