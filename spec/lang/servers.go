package lang

import (
	"bytes"
	"fmt"
	"net"
	"net/url"
	"os"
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

// Servers returns the addresses that the novaplan block in dir names, or nil. It evaluates nothing, and leaves
// mistakes elsewhere in the folder to Load.
func Servers(dir string) ([]string, error) {
	lim := Limits{}.withDefaults()
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		name := e.Name()
		if isIgnoredFile(name) || !strings.HasSuffix(name, SpecSuffix) && !strings.HasSuffix(name, SpecJSONSuffix) {
			continue
		}
		src, _ := readLimited(filepath.Join(dir, name), lim.FileBytes)
		src, _, _ = textfile.Decode(src)
		if !bytes.Contains(src, []byte("novaplan")) || !serversAssignment().Match(src) {
			continue
		}
		if attr := findServers(name, src, lim); attr != nil {
			addresses, problem := serversOf(attr.Expr)
			if problem != "" {
				return nil, fmt.Errorf("%s: %s", fileLine(attr.Range), problem)
			}
			return addresses, nil
		}
	}
	return nil, nil
}

// findServers returns the argument servers of a file's novaplan block, or nil.
func findServers(name string, src []byte, lim Limits) *hcl.Attribute {
	var file *hcl.File
	if isJSON := strings.HasSuffix(name, SpecJSONSuffix); isJSON && scanJSON(src, lim) == nil {
		file, _ = json.Parse(src, name)
	} else if !isJSON && scanExact(src, lim) == nil {
		file, _ = hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	}
	if file == nil || file.Body == nil {
		return nil
	}
	top, _, _ := file.Body.PartialContent(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "novaplan"}}})
	for _, b := range top.Blocks {
		content, _, _ := b.Body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "servers"}}})
		if attr := content.Attributes["servers"]; attr != nil {
			return attr
		}
	}
	return nil
}
