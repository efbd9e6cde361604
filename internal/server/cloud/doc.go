// Package cloud shows the fleet as the clients of a cloud expect it: projects with servers, flavors and images that
// have ids, and requests that change one of them. The packages openstack and ec2 put that into their protocols. Begin
// at [Cloud.View].
//
// A project is a stack. Each resource that a client creates is a state.Object of a stack that the API owns. A request
// commits the object and returns; package reconcile/apistack does the work. A folder's stack can be read and takes
// one-off commands, and every other change to it is refused with the place where to make it.
package cloud
