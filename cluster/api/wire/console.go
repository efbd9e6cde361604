package wire

// ViewersHeader, in the response to a VNC connection, names the users who already have that display open. Most VNC
// clients ask for exclusive access, which disconnects the others.
const ViewersHeader = "Novaplan-Viewers"
