package lang

import "testing"

func TestRecordedOutputIsTheSameInEveryCheckout(t *testing.T) {
	dir := writeFolder(t, map[string]string{
		"main.np.hcl": `output "o" { value = ["ssh -i ${path.module}/key", path.root, null] }`,
	})
	f, diags := Load(t.Context(), dir, Options{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	if got, want := f.Spec.Outputs[0].Value, `["ssh -i ./key", ".", null]`; got != want {
		t.Errorf("it is %s, want %s", got, want)
	}
}
