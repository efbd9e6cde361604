package ec2

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/smithy-go"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func TestMain(m *testing.M) { os.Exit(cloudtest.Main(m)) }

// account is an access key with its client, which talks to a follower.
type account struct {
	*sdk.Client
	t    *testing.T
	user *cloudtest.User
	key  aws.Credentials
}

// newAccount returns an operator of a project in the shared cluster, and lets the test run in parallel.
func newAccount(t *testing.T, project string) *account {
	t.Helper()
	t.Parallel()
	return accountOf(t, cloudtest.Shared(t).NewUser(t, project))
}

func accountOf(t *testing.T, u *cloudtest.User) *account {
	t.Helper()
	var key wire.AccessKey
	made := u.Cluster.Run(t, "token", "ec2", "create", "-json", "-stack", u.Project, u.ID)
	if err := json.Unmarshal([]byte(made), &key); err != nil {
		t.Fatal(err)
	}
	return withKey(t, u, key.ID, key.Secret)
}

func withKey(t *testing.T, u *cloudtest.User, id, secret string) *account {
	a := &account{t: t, user: u, key: aws.Credentials{AccessKeyID: id, SecretAccessKey: secret}}
	a.Client = sdk.New(sdk.Options{
		Region: "anywhere-1", BaseEndpoint: new(u.URL + "/ec2"), HTTPClient: ownBody{u.Cluster.HTTP}, RetryMaxAttempts: 1,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return a.key, nil }),
	})
	return a
}

// ownBody sends a copy of each request's body. The SDK closes its own as soon as the answer begins. If the transport
// hasn't seen the body's end by then, it closes the connection, and the SDK would need its retries.
type ownBody struct{ *http.Client }

func (c ownBody) Do(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return c.Client.Do(r)
}

type call[I, O any] func(context.Context, *I, ...func(*sdk.Options)) (*O, error)

// must makes a call that has to succeed.
func must[I, O any](t *testing.T, do call[I, O], in *I) *O {
	t.Helper()
	out, err := do(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// refused makes a call that has to fail. want is the beginning of "CODE: MESSAGE".
func refused[I, O any](t *testing.T, want string, do call[I, O], in *I) {
	t.Helper()
	_, err := do(t.Context(), in)
	e, ok := errors.AsType[smithy.APIError](err)
	code, part, _ := strings.Cut(want, ": ")
	if !ok || e.ErrorCode() != code || !strings.Contains(e.ErrorMessage(), part) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func filter(name string, values ...string) []types.Filter {
	return []types.Filter{{Name: &name, Values: values}}
}

func tags(pairs ...string) (all []types.Tag) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, types.Tag{Key: &pairs[i], Value: &pairs[i+1]})
	}
	return all
}

func tagsFor(resource types.ResourceType, pairs ...string) []types.TagSpecification {
	return []types.TagSpecification{{ResourceType: resource, Tags: tags(pairs...)}}
}

func textOf(all []types.Tag) string {
	var pairs []string
	for _, tag := range all {
		pairs = append(pairs, *tag.Key+"="+*tag.Value)
	}
	return strings.Join(pairs, " ")
}

// launch returns a request for tiny instances of the fleet's Debian.
func (a *account) launch(n int32) *sdk.RunInstancesInput {
	a.t.Helper()
	image := must(a.t, a.DescribeImages, &sdk.DescribeImagesInput{Filters: filter("name", "deb*")}).Images[0]
	return &sdk.RunInstancesInput{ImageId: image.ImageId, InstanceType: "m1.tiny", MinCount: &n, MaxCount: &n}
}

// run launches instances, and returns their ids once they run.
func (a *account) run(in *sdk.RunInstancesInput) (ids []string) {
	a.t.Helper()
	for _, made := range must(a.t, a.RunInstances, in).Instances {
		ids = append(ids, *made.InstanceId)
	}
	a.await("running", ids...)
	return ids
}

// The pace of the SDK's waiters.
const (
	pause    = 20 * time.Millisecond
	patience = 90 * time.Second
)

// await uses the SDK's waiter for a state.
func (a *account) await(state string, ids ...string) {
	a.t.Helper()
	var err error
	switch in, ctx := (&sdk.DescribeInstancesInput{InstanceIds: ids}), a.t.Context(); state {
	case "running":
		err = sdk.NewInstanceRunningWaiter(a, func(o *sdk.InstanceRunningWaiterOptions) {
			o.MinDelay, o.MaxDelay = pause, 5*pause
		}).Wait(ctx, in, patience)
	case "stopped":
		err = sdk.NewInstanceStoppedWaiter(a, func(o *sdk.InstanceStoppedWaiterOptions) {
			o.MinDelay, o.MaxDelay = pause, 5*pause
		}).Wait(ctx, in, patience)
	default:
		err = sdk.NewInstanceTerminatedWaiter(a, func(o *sdk.InstanceTerminatedWaiterOptions) {
			o.MinDelay, o.MaxDelay = pause, 5*pause
		}).Wait(ctx, in, patience)
	}
	if err != nil {
		a.t.Fatalf("waiting for %v to be %s: %v", ids, state, err)
	}
}

func (a *account) instances(in *sdk.DescribeInstancesInput) (all []types.Instance) {
	a.t.Helper()
	for _, r := range must(a.t, a.DescribeInstances, in).Reservations {
		all = append(all, r.Instances...)
	}
	return all
}

func (a *account) instance(id string) types.Instance {
	a.t.Helper()
	return a.instances(&sdk.DescribeInstancesInput{InstanceIds: []string{id}})[0]
}

// nova returns the account's newest server as Nova's clients see it.
func (a *account) nova(path ...any) string {
	a.t.Helper()
	return a.user.Do(a.t, 200, "GET /compute/v2.1/servers/detail", "").Text(append([]any{"servers", 0}, path...)...)
}
