import Model
import Raft
import Testing

/// Transcript tests. A line that starts with `>` is a command, and the lines below it are the expected effects.
@Suite("Raft scenarios")
struct ScenarioTests {
    private static let scenarios: [(name: String, text: [UInt8])] = [
        ("election", PackageResources.election_txt),
        ("split_vote", PackageResources.split_vote_txt),
        ("pre_vote_prevents_disruption", PackageResources.pre_vote_prevents_disruption_txt),
        ("check_quorum", PackageResources.check_quorum_txt),
        ("confirmation", PackageResources.confirmation_txt),
        ("figure_8", PackageResources.figure_8_txt),
        ("divergence", PackageResources.divergence_txt),
        ("resignation", PackageResources.resignation_txt),
        ("restart", PackageResources.restart_txt),
        ("snapshot", PackageResources.snapshot_txt),
        ("observer", PackageResources.observer_txt),
        ("lost_connection", PackageResources.lost_connection_txt),
        ("durability", PackageResources.durability_txt),
        ("single_voter", PackageResources.single_voter_txt),
        ("add_voter", PackageResources.add_voter_txt),
        ("add_voter_rejected", PackageResources.add_voter_rejected_txt),
        ("remove_voter", PackageResources.remove_voter_txt),
        ("remove_voter_full_disk", PackageResources.remove_voter_full_disk_txt),
        ("remove_leader", PackageResources.remove_leader_txt),
        ("truncated_voters", PackageResources.truncated_voters_txt),
        ("replace_voter", PackageResources.replace_voter_txt),
        ("replace_static_voters", PackageResources.replace_static_voters_txt),
        ("update_voter", PackageResources.update_voter_txt),
        ("candidate_shuts_down", PackageResources.candidate_shuts_down_txt),
        ("removed_leader_campaigns", PackageResources.removed_leader_campaigns_txt),
        ("auto_join", PackageResources.auto_join_txt),
        ("upgrade_to_dynamic", PackageResources.upgrade_to_dynamic_txt),
        ("high_terms", PackageResources.high_terms_txt),
        ("voter_with_data_loss", PackageResources.voter_with_data_loss_txt),
    ]

    @Test(arguments: scenarios.map(\.name))
    func `each scripted Raft scenario produces its expected transcript`(name: String) {
        guard let scenario = Self.scenarios.first(where: { $0.name == name }) else { return }
        let text = String(decoding: scenario.text, as: UTF8.self)
        let transcript = RaftScenarioRunner.run(text)
        #expect(transcript == text, "\(name) produced a different transcript:\n\(transcript)")
    }
}
