package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerAccessKeyRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "create-access-key", Method: http.MethodPost, Path: "/v1/access-keys", Tags: []string{"tokens"},
		Summary: "Make an access key for EC2 clients: for one's own token, or as an admin for any",
	}, func(ctx context.Context, req *in[wire.AccessKeyRequest]) (*out[wire.AccessKey], error) {
		if err := refuseSession(callOf(ctx).caller, "an access key", "`novaplan token ec2 create`"); err != nil {
			return nil, err
		}
		key, err := h.accessKeys(callOf(ctx)).Create(ctx, h.Sealer, req.Body)
		return &out[wire.AccessKey]{Body: key}, err
	})
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "access-keys", Method: http.MethodGet, Path: "/v1/access-keys", Tags: []string{"tokens"},
		Summary: "The access keys of one's own token, or for an admin of all live tokens, without their secrets",
	}, func(ctx context.Context, _ *struct{}) (*out[wire.AccessKeys], error) {
		return respond(h.accessKeys(callOf(ctx)).List())
	})
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "revoke-access-key", Method: http.MethodDelete, Path: "/v1/access-keys/{id}",
		Tags: []string{"tokens"}, Summary: "Revoke an access key at once", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *idInput) (*out[struct{}], error) {
		return &out[struct{}]{}, h.accessKeys(callOf(ctx)).Revoke(ctx, req.ID)
	})
}

func (h *Handler) accessKeys(c *call) AccessKeys {
	return AccessKeys{h: h, c: c, record: h.Planner.State()}
}

// AccessKeys returns the access keys as the admitted caller may manage them.
func (x *Exchange) AccessKeys() AccessKeys { return x.h.accessKeys(x.c) }

// AdmitSigner is Admit for a caller whose signature has proved an access key of the token.
func (x *Exchange) AdmitSigner(ctx context.Context, token *state.Token) error {
	return x.Admit(x.h.Auth.HolderOf(ctx, token, x.c.caller.From))
}

// accessSecretBytes makes a secret of 40 hex digits, which is the length that tools expect.
const accessSecretBytes = 20

// AccessKeys manages the access keys of EC2 clients for one request, to the API or to Keystone. A token's holder
// manages the keys of that token, and an admin all keys.
type AccessKeys struct {
	h      *Handler
	c      *call
	record state.State
}

// Create commits a new key, and returns it with its secret.
func (a AccessKeys) Create(ctx context.Context, sealer Sealer, req wire.AccessKeyRequest) (wire.AccessKey, error) {
	token, stack, err := a.resolve(req)
	if err != nil {
		return wire.AccessKey{}, err
	}
	random := make([]byte, accessSecretBytes)
	_, _ = rand.Read(random) // never fails, see crypto/rand
	secret := hex.EncodeToString(random)
	put := &state.PutAccessKey{
		ID: state.AccessKeyID(token.ID, rand.Text()[:state.AccessKeySuffix]), Stack: stack,
		By: a.c.caller.String(), Request: a.c.requestID, From: a.c.caller.From,
	}
	if sealer == nil {
		return wire.AccessKey{}, &wire.Error{Code: wire.CodeNoKey, Message: "access keys need a secrets key"}
	}
	put.Secret, err = sealer.Seal(secret)
	if err != nil {
		return wire.AccessKey{}, err
	}
	made := describeAccessKey(&state.AccessKey{ID: put.ID, Stack: stack, Created: time.Now().UTC(), By: put.By}, token)
	made.Secret = secret
	return made, a.h.propose(ctx, state.Command{PutAccessKey: put})
}

// resolve returns the token and the stack of a new key.
func (a AccessKeys) resolve(req wire.AccessKeyRequest) (*state.Token, string, error) {
	invalid := func(message string) error { return &wire.Error{Code: wire.CodeInvalid, Message: message} }
	if req.Token == "" && a.c.caller.Kind != auth.ByToken {
		return nil, "", invalid("an access key belongs to a token, and you have used none: name one")
	}
	id := cmp.Or(req.Token, a.c.caller.ID)
	token, ok := a.record.Tokens.Get(id)
	if !ok || !a.manages(token) {
		return nil, "", &wire.Error{Code: wire.CodeNotFound, Message: "you manage no token " + id}
	}
	stack := cmp.Or(req.Stack, token.Tenant)
	switch {
	case stack == "":
		return nil, "", invalid("token " + id + " is for the whole fleet: name the stack that the key is to work in")
	case token.Tenant != "" && stack != token.Tenant:
		return nil, "", invalid("token " + id + " is of stack " + token.Tenant + ", and so are its access keys")
	case stack == cmp.Or(a.record.Whole().Stack, spec.DefaultStack):
	default:
		if err := spec.CheckTenantName(stack); err != nil {
			return nil, "", invalid(err.Error())
		}
	}
	return token, stack, nil
}

// List returns the keys of live tokens that the caller manages, without their secrets.
func (a AccessKeys) List() wire.AccessKeys {
	found, now := wire.AccessKeys{Keys: []wire.AccessKey{}}, time.Now()
	for _, token := range a.record.Tokens.All() {
		if !token.Live(a.record.Time, now) || !a.manages(token) {
			continue
		}
		for i := range token.Keys {
			found.Keys = append(found.Keys, describeAccessKey(&token.Keys[i], token))
		}
	}
	return found
}

// Revoke removes a key.
func (a AccessKeys) Revoke(ctx context.Context, id string) error {
	key, token := a.record.AccessKey(strings.ToUpper(id))
	if key == nil || !a.manages(token) {
		return &wire.Error{Code: wire.CodeNotFound, Message: "you manage no access key " + id}
	}
	return a.h.propose(ctx, state.Command{RevokeAccessKey: &state.RevokeAccessKey{
		ID: key.ID, By: a.c.caller.String(), Request: a.c.requestID, From: a.c.caller.From,
	}})
}

func (a AccessKeys) manages(token *state.Token) bool {
	return a.c.caller.Role.Includes(state.Admin) && a.c.caller.Tenant == "" ||
		a.c.caller.Kind == auth.ByToken && a.c.caller.ID == token.ID
}

func describeAccessKey(key *state.AccessKey, token *state.Token) wire.AccessKey {
	return wire.AccessKey{
		ID: key.ID, Token: token.ID, Name: token.Name, Role: string(token.Role), Stack: key.Stack,
		Created: key.Created, Expires: token.Expires, By: key.By,
	}
}
