package wire

// AboutHeader holds the guests that a status, an overview or a list of instances is needed for, as names, patterns or
// addresses. Each is escaped as in a URL's query, and commas separate them. Like BackupsHeader, it only allows a
// server to leave out the rest. It has no effect if one of the words fits no guest and no host.
const AboutHeader = "Novaplan-About"

// MaxAboutHeader is the most bytes that a server accepts in AboutHeader.
const MaxAboutHeader = 4096
