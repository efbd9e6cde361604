package identity

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// userPrefix begins a token, and with the token's id it makes the id of a user.
const userPrefix = "np_"

// named refers to something by its id or its name.
type named struct {
	ID, Name string
	Domain   *named
}

// login is the body of a login. Like Keystone's, it may have other fields.
type login struct {
	Identity struct {
		Methods  []string
		Password struct {
			User struct {
				named
				Password string
			}
		}
		Token      struct{ ID string }
		Credential struct {
			named
			Secret string
		} `json:"application_credential"`
	}
	Scope json.RawMessage
}

func logIn(r *rest.Request) error {
	var body json.RawMessage
	if err := r.Decode(&body); err != nil {
		return err
	}
	var request struct{ Auth login }
	if json.Unmarshal(body, &request) != nil || len(request.Auth.Identity.Methods) == 0 {
		return cloud.Errorf(cloud.Invalid,
			"Invalid input: expecting auth.identity with methods, and their credentials.")
	}
	caller, err := request.Auth.verify(r)
	if err != nil {
		return err
	}
	if err := r.Exchange.Admit(caller); err != nil {
		return err
	}
	t := token{method: request.Auth.Identity.Methods[0]}
	t.view, t.scope, err = resolveScope(r, request.Auth.Scope)
	if err != nil {
		return err
	}
	var text string
	t.view.Caller, text, err = r.Exchange.Login(r.Context(), lifetime)
	if err != nil {
		return err
	}
	if t.scope == "" {
		text = rest.ScopedToken(text, t.view.Project())
	} else {
		text = rest.ScopedToken(text, "."+t.scope)
	}
	r.W.Header().Set(subjectHeader, text)
	return r.Reply(http.StatusCreated, t.body(r))
}

// verify returns whom the credentials prove.
func (l *login) verify(r *rest.Request) (auth.Caller, error) {
	switch id := &l.Identity; strings.Join(id.Methods, " ") {
	case "password":
		return verifySecret(r, id.Password.User.named, id.Password.User.Password)
	case "application_credential":
		return verifySecret(r, id.Credential.named, id.Credential.Secret)
	case "token":
		credential, _, _ := rest.SplitToken(id.Token.ID)
		return r.Exchange.VerifyToken(r.Context(), credential)
	}
	return auth.Caller{}, cloud.Errorf(cloud.Unauthorized,
		"Attempted to authenticate with an unsupported method. Use one of password, token and application_credential.")
}

// verifySecret checks a token, or its secret alone, against the token's id or name.
func verifySecret(r *rest.Request, user named, secret string) (auth.Caller, error) {
	name := cmp.Or(user.ID, user.Name)
	if name == "" {
		return auth.Caller{}, cloud.Errorf(cloud.Invalid, "Invalid input: expecting the id or name of a token.")
	}
	if err := checkDomain(user.Domain); err != nil {
		return auth.Caller{}, err
	}
	id := strings.TrimPrefix(name, userPrefix)
	if !strings.HasPrefix(secret, userPrefix) {
		hash := sha256.Sum256([]byte(secret))
		for _, t := range r.Cloud.Record.State().Tokens.All() { // Names may repeat.
			if t.Name == name && subtle.ConstantTimeCompare(t.Hash, hash[:]) == 1 {
				id = t.ID
			}
		}
		secret = userPrefix + id + "_" + secret
	}
	caller, err := r.Exchange.VerifyToken(r.Context(), secret)
	if err == nil && caller.ID != id && caller.Name != name {
		caller, err = auth.Caller{}, r.Exchange.RefuseLogin(caller.String()+" was sent as the password of another user")
	}
	if err != nil && cloud.AsError(err).Kind == cloud.Unauthorized {
		err = cloud.Errorf(cloud.Unauthorized, "The user or the password is wrong. "+
			"The user is the name or id of a valid novaplan token, and the password is that token.")
	}
	return caller, err
}

// checkDomain refuses any domain but the default. Nil stands for that one.
func checkDomain(d *named) error {
	if d != nil && !strings.EqualFold(cmp.Or(d.ID, d.Name, domainID), domainID) {
		return cloud.Errorf(cloud.Unauthorized,
			"There is no domain %.80q: the only one is Default.", cmp.Or(d.ID, d.Name))
	}
	return nil
}

// resolveScope returns the admitted caller's view of the project that a login asks for, or else the other scope that it
// asks for. Without any the caller gets its default project, as in Keystone.
func resolveScope(r *rest.Request, raw json.RawMessage) (v *cloud.View, scope string, err error) {
	if v, err = r.Cloud.View(r.Exchange.Caller(), "", r.Exchange.RequestID()); err != nil || len(raw) == 0 {
		return v, "", err
	}
	var s struct {
		Project, Domain  *named
		System, Unscoped any
		Trust            any `json:"OS-TRUST:trust"`
	}
	switch err := json.Unmarshal(raw, &s); {
	case string(raw) == `"unscoped"` || s.Unscoped != nil:
		return v, unscoped, nil
	case err != nil || s.Trust != nil || s.Project != nil && s.Project.ID+s.Project.Name == "":
		return nil, "", cloud.Errorf(cloud.Invalid, "Invalid input: the scope is a project, a domain or the system.")
	case s.Project != nil:
		v, err = viewOfProject(v, s.Project)
		return v, "", err
	case s.Domain == nil && s.System == nil:
		return v, "", nil
	case !v.IsAdmin():
		return nil, "", cloud.Errorf(cloud.Unauthorized, "%s has access to project %s only.", v.Caller, v.Project())
	case s.Domain != nil:
		return v, domainScope, checkDomain(s.Domain)
	}
	return v, systemScope, nil
}

func viewOfProject(v *cloud.View, project *named) (*cloud.View, error) {
	if err := checkDomain(project.Domain); err != nil {
		return nil, err
	}
	if project.ID == "" {
		if v.IsAdmin() && !slices.ContainsFunc(v.Tenants(), func(t string) bool {
			return v.ProjectOf(t) == project.Name
		}) {
			return nil, cloud.Errorf(cloud.Unauthorized,
				"There is no project %.80q. `novaplan token create -stack NAME` begins one.", project.Name)
		}
		return v.View(v.Caller, project.Name, v.Request)
	}
	tenant, err := v.TenantByID(project.ID)
	if err != nil {
		return nil, cloud.Errorf(cloud.Unauthorized, "%s has no access to project %.80s.", v.Caller, project.ID)
	}
	return v.View(v.Caller, v.ProjectOf(tenant), v.Request)
}
