/// The display of a running demonstration.
protocol DemoDisplay: AnyObject {
    /// Shows the members' current state, if the next frame is due.
    func show(_ members: [DemoWatch])

    /// Reports an event between two frames.
    func note(_ sentence: String)

    /// Shows the members a last time, and leaves the terminal as it was.
    func finish(_ members: [DemoWatch])
}
