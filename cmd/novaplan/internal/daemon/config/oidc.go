package config

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/server/api/sso"
	"github.com/novaplan/novaplan/internal/textfile"
)

func oidcAttributes(o *sso.Config) []attribute {
	return []attribute{
		{"issuer", cty.String, func(_ *reader, v cty.Value) error {
			o.Issuer = v.AsString()
			if strings.ContainsAny(o.Issuer, "?#") ||
				strings.Contains(o.Issuer, "/.well-known/") {
				return fmt.Errorf("%q: want the issuer alone, without /.well-known/, ? or #", o.Issuer)
			}
			return sso.CheckURL(o.Issuer)
		}},
		{"client_id", cty.String, setFilled(&o.ClientID)},
		{"client_secret_file", cty.String, setSecret(&o.ClientSecret)},
		{"device_client_id", cty.String, setFilled(&o.DeviceClientID)},
		{"device_client_secret_file", cty.String, setSecret(&o.DeviceClientSecret)},
		{"device_endpoint", cty.String, func(_ *reader, v cty.Value) error {
			o.DeviceEndpoint = v.AsString()
			return sso.CheckURL(o.DeviceEndpoint)
		}},
		{"ca_file", cty.String, setAuthorities(&o.CAs)},
		{"scopes", cty.List(cty.String), func(_ *reader, v cty.Value) error {
			o.Scopes = []string{}
			for _, scope := range v.AsValueSlice() {
				if scope.IsNull() {
					return errors.New("a scope is null")
				}
				o.Scopes = append(o.Scopes, strings.Fields(scope.AsString())...)
			}
			return nil
		}},
		{"name_claim", cty.String, setFilled(&o.NameClaim)},
		{"groups_claim", cty.String, setFilled(&o.GroupsClaim)},
	}
}

// setSecret returns a setter for the secret in a file.
func setSecret(field *string) func(*reader, cty.Value) error {
	return setFromFile(func(text string) error {
		*field = text
		return nil
	})
}

// setAuthorities returns a setter for a file of certificates.
func setAuthorities(field **x509.CertPool) func(*reader, cty.Value) error {
	return func(r *reader, v cty.Value) error {
		read := r.readFile
		if filepath.IsAbs(v.AsString()) { // A large file travels as its path.
			read = r.readLocalFile
		}
		text, err := read(v.AsString())
		*field = x509.NewCertPool()
		if err == nil && !(*field).AppendCertsFromPEM([]byte(text)) {
			return fmt.Errorf("%s has no certificate in PEM format", v.AsString())
		}
		return err
	}
}

// setFilled returns a setter for a text that must not be empty.
func setFilled(field *string) func(*reader, cty.Value) error {
	return func(_ *reader, v cty.Value) error {
		*field = v.AsString()
		if *field == "" {
			return errors.New(`"": want a name`)
		}
		return nil
	}
}

// readFile returns the text of a file that the configuration names, without the white space around it.
func (r *reader) readFile(path string) (string, error) {
	if !r.isPortable {
		return r.readLocalFile(path)
	}
	if content, ok := decodeContent(path); ok {
		return string(content), nil
	}
	return "", errors.New("only a server's own file can name a file with a secret")
}

func (r *reader) readLocalFile(path string) (string, error) {
	data, err := textfile.Read(r.resolvePath(path))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, render.WithoutPath(err))
	}
	text := strings.TrimSpace(string(data))
	if text == "" {
		return "", fmt.Errorf("%s is empty", path)
	}
	return text, nil
}

func (r *reader) readOIDC(block *hcl.Block) {
	r.c.OIDC = &sso.Config{Groups: map[string][]wire.Grant{}}
	attributes := oidcAttributes(r.c.OIDC)
	schema := schemaOf(attributes)
	schema.Blocks = []hcl.BlockHeaderSchema{{Type: "group", LabelNames: []string{"name"}}}
	content := r.readBody(block.Body, schema, attributes)
	for _, name := range []string{"issuer", "client_id"} {
		if content.Attributes[name] == nil {
			r.errorf(block.DefRange, "Missing "+name,
				"oidc wants issuer (the provider's URL) and client_id (novaplan's name at the provider).")
		}
	}
	if secret := content.Attributes["device_client_secret_file"]; secret != nil &&
		content.Attributes["device_client_id"] == nil {
		r.errorf(secret.Range, "Missing device_client_id",
			"This is the secret of a second client. Name that client, or remove the line.")
	}
	if len(content.Blocks) == 0 {
		r.errorf(block.DefRange, "Missing group",
			`Nobody could log in. Give a role to one of the provider's groups: group "ops" { role = "operator" }.`)
	}
	for _, group := range content.Blocks {
		name := group.Labels[0]
		r.c.OIDC.Groups[name] = append(r.c.OIDC.Groups[name], r.readGrant(group))
	}
}

func (r *reader) readGrant(block *hcl.Block) (g wire.Grant) {
	attributes := []attribute{
		{"role", cty.String, setEnum(func(*Config) *string { return &g.Role },
			string(state.Viewer), string(state.Operator), string(state.Admin))},
		{"stack", cty.String, func(_ *reader, v cty.Value) error {
			g.Stack = v.AsString()
			if err := state.CheckTenantRole(g.Stack, state.Role(g.Role)); err != nil {
				return fmt.Errorf("%w; leave stack out for a role in the whole fleet", err)
			}
			return nil
		}},
	}
	if r.readBody(block.Body, schemaOf(attributes), attributes).Attributes["role"] == nil {
		r.errorf(block.DefRange, "Missing role", `A group wants role = "viewer", "operator" or "admin".`)
	}
	if block.Labels[0] == "" {
		r.errorf(block.LabelRanges[0], "Missing name", "Name the group as the provider does.")
	}
	return g
}
