// Package accesskey makes, lists and revokes the access keys of EC2 clients, for the API's own routes and for
// Keystone's. A token's holder manages the keys of that token, and an admin those of all.
package accesskey

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

// secretBytes makes a secret of 40 hex digits, which is the length that tools expect.
const secretBytes = 20

// Sealer seals with the servers' key.
type Sealer interface {
	Seal(plain string) (spec.Secret, error)
}

// Request is one caller's request about access keys.
type Request struct {
	State   state.State
	Caller  auth.Caller
	ID      string // of the request
	Propose func(context.Context, state.Command) error
}

// Create commits a new key, and returns it with its secret. The record must be at state.LevelClients.
func (r Request) Create(ctx context.Context, sealer Sealer, req wire.AccessKeyRequest) (wire.AccessKey, error) {
	token, stack, err := r.resolve(req)
	if err != nil {
		return wire.AccessKey{}, err
	}
	random := make([]byte, secretBytes)
	_, _ = rand.Read(random) // never fails, see crypto/rand
	secret := hex.EncodeToString(random)
	put := &state.PutAccessKey{
		ID: state.AccessKeyID(token.ID, rand.Text()[:state.AccessKeySuffix]), Stack: stack,
		By: r.Caller.String(), Request: r.ID, From: r.Caller.From,
	}
	if sealer == nil {
		return wire.AccessKey{}, &wire.Error{Code: wire.CodeNoKey, Message: "access keys need a secrets key"}
	}
	if put.Secret, err = sealer.Seal(secret); err != nil {
		return wire.AccessKey{}, err
	}
	made := describe(&state.AccessKey{ID: put.ID, Stack: stack, Created: time.Now().UTC(), By: put.By}, token)
	made.Secret = secret
	return made, r.Propose(ctx, state.Command{PutAccessKey: put})
}

// resolve returns the token and the stack of a new key.
func (r Request) resolve(req wire.AccessKeyRequest) (*state.Token, string, error) {
	invalid := func(message string) error { return &wire.Error{Code: wire.CodeInvalid, Message: message} }
	if req.Token == "" && r.Caller.Kind != auth.ByToken {
		return nil, "", invalid("an access key belongs to a token, and you have used none: name one")
	}
	id := cmp.Or(req.Token, r.Caller.ID)
	token, ok := r.State.Tokens.Get(id)
	if !ok || !r.manages(token) {
		return nil, "", &wire.Error{Code: wire.CodeNotFound, Message: "you manage no token " + id}
	}
	stack := cmp.Or(req.Stack, token.Tenant)
	switch {
	case stack == "":
		return nil, "", invalid("token " + id + " is for the whole fleet: name the stack that the key is to work in")
	case token.Tenant != "" && stack != token.Tenant:
		return nil, "", invalid("token " + id + " is of stack " + token.Tenant + ", and so are its access keys")
	case stack == cmp.Or(r.State.Whole().Stack, spec.DefaultStack):
	default:
		if err := spec.CheckTenantName(stack); err != nil {
			return nil, "", invalid(err.Error())
		}
	}
	return token, stack, nil
}

// List returns the keys of live tokens that the caller manages, without their secrets.
func (r Request) List() wire.AccessKeys {
	found, now := wire.AccessKeys{Keys: []wire.AccessKey{}}, time.Now()
	for _, token := range r.State.Tokens.All() {
		if !token.Live(r.State.Time, now) || !r.manages(token) {
			continue
		}
		for i := range token.Keys {
			found.Keys = append(found.Keys, describe(&token.Keys[i], token))
		}
	}
	return found
}

// Revoke removes a key. The record must be at state.LevelClients.
func (r Request) Revoke(ctx context.Context, id string) error {
	key, token := r.State.AccessKey(strings.ToUpper(id))
	if key == nil || !r.manages(token) {
		return &wire.Error{Code: wire.CodeNotFound, Message: "you manage no access key " + id}
	}
	return r.Propose(ctx, state.Command{RevokeAccessKey: &state.RevokeAccessKey{
		ID: key.ID, By: r.Caller.String(), Request: r.ID, From: r.Caller.From,
	}})
}

func (r Request) manages(token *state.Token) bool {
	return r.Caller.Role.Includes(state.Admin) && r.Caller.Tenant == "" ||
		r.Caller.Kind == auth.ByToken && r.Caller.ID == token.ID
}

func describe(key *state.AccessKey, token *state.Token) wire.AccessKey {
	return wire.AccessKey{
		ID: key.ID, Token: token.ID, Name: token.Name, Role: string(token.Role), Stack: key.Stack,
		Created: key.Created, Expires: token.Expires, By: key.By,
	}
}
