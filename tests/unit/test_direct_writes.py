"""Code that works in a user's directories replaces and deletes through `WrittenFiles`."""

import ast
import re
from pathlib import Path

import pytest

from labkit.base.lab.lab_files import HOME, RUN
from labkit.base.lab.lab_state import LEARNERS_FILES

pytestmark = pytest.mark.long

SOURCE = Path(__file__).parents[2] / "labkit"
# These work within the lab's state or a sandbox, or implement the safe operations.
EXEMPT_PACKAGES = {"base", "cluster", "daemon", "host", "sandbox", "trash", "world"}
# These write the files that the programs of the same names write.
EXEMPT_PACKAGES |= {"compose", "docker", "kubectl"}
DESTRUCTIVE = re.compile(
    r"\b(unlink|rmtree|remove_tree|rename|write_text|write_bytes|replace_file"
    r"|replacing|copy_file|os\.(remove|replace)|shutil\.(move|copy|copy2|copyfile))\("
    r"""|\.replace\([^,=()"'*\n]+\)|open\(.*"wb?"|O_TRUNC|dirs_exist_ok"""
)
# The functions that may do it directly, as MODULE.FUNCTION, by the reason why nothing is lost.
ALLOWED = {
    "it writes in a temporary directory, or one that it has just created": """
        release.create_repositories release.add_instruction survival_checks._requests
        disposable_lab._delete sandbox.open_copy version_checks._write_manifests
        assignment.assign assignment.write_exercise dask_cluster._grade_on_worker
        data._download_volume files.create_directory image_checks._build_variant
        kubeconfig._pipe_path original._without_answers publish._copy_page
        publish._write_source rehearsal.grade_archive release._write_handout release._write_notebook
        release.release_exercise sandbox._judge_in_own_kernel
        assignment._write_drill assignment._write_task assignment.assign
        assignment.judge_task exam_release.release_exam supervised._copy_exercise
        exercise_recorder.make_exports_portable repeat._in_a_copy
        scaffold.repeat_course seeds.write_deliveries template.create_exercise
        runner._save_executed new_edition.keep_edition pages.add_file pages.add_text pages.convert
    """,
    "the path is the lab's (base/lab/lab_files.py), or in another directory of labkit's own": """
        course_sources._download_once course_sources._load course_sources.remove_downloaded_bundles
        downloads._follow_new_lists
        downloads.download_packages help_policy.pause_advice help_policy.resume_advice
        journal._write lesson_transcript.begin
        history.open_exercise loads.stop node_contexts.select_node record._append record.forget
        results.store_result
        reset.reset_labs sandbox._prepare last_publication.save
        self_check._fill_store shell.wrappers_without shutdown._chmod_and_retry
        shutdown._remove_directory shutdown.remove_files shutdown.take_down spawn._spawn
        spawn._start_daemon upgrade_scripts.retire_scripts
        client_scripts.write_scripts tools._extract tools._verify
        exercise_names.record lab_selection.record_last_cell lesson_terminals.start_in_lessons
        lesson_targets._say_once node_contexts.select_lesson_context
        kept_points.with_kept_points relapse._write relapse.remove solution_files.save
        last_check.remember_check hint_counts.count_hint incident_records.save_incident
        variants_command._start cli._remove validation_record.record_validation
        own_files.files_set_aside own_files._put_back
        course_copy.remember_copy course_copy._create labs.save labs._create_copy_id
        trash._drop_files trash._describe environment.create_environment own_kernel.has_consent
        own_kernel.offer_kernel
        lab_trash._reduce_to_volumes lab_trash._remove_all_but
        storage._remove_packages storage.remove_parts lesson_variables.record_variables
        move._choose_kernel help_policy.set_unsolved_drill tools.install_package unexpected._append
    """,
    "it has compared the file with what it wrote": "runner._broken_files",
    "it runs in the grader, or puts back what was there": """
        repeat._changed repeat._write restore._clear restore.write
        edited_files.keeping_file own_files.start_cell
    """,
    "it first copies the files to a name that is free": "upgrade._convert upgrade._keep",
    "it is in the review page's inbox, which has only copies of dropped files": """
        inbox.put inbox.recognize_as inbox.queue inbox.remove runs._grade
    """,
    "it writes to a pipe": "capture._relay_input",
    "it writes an archive in memory": "testbed_images.layer_of tar_files.repack",
    "it opens its own standard output": "driver.main worker.__init__",
    "the file is one of labkit's records": """
        supervised.start copy_seed.ensure_seed
        chapter.leave journal.write open_notebook.keep_deleted chapter_state._build
        answers._write answers_directory._inherit contents.put publication.publish
        upgrade.upgrade_directory upgrade._write_record
        comparison_cache.save_comparison last_options.save_options
        learner_copy.set_machine_notice origin.take_course
        origin.update_copy publish.publish_changes
        build.write run.keep_run
        manifest.write_manifest learner_copy.copy_course
        upgrade_hint_counts.upgrade_hint_counts
        git_commands.merge_lines transaction.apply_changes transaction._write
        lesson_copy.create lesson_copy.record_base upgrade_base.find_base upgrade.upgrade_lessons
    """,
    "it reads the file, and keeps what the user put there": """
        adoption.adopt edition_archive.pack editions.label_handouts new_edition.begin_edition
        editions.record_edition generated_page._keep_earlier generated_page.write_page
        manifest.replace_notebook
        learner_copy._sync_notebook learner_copy._write released_ids._write
        scaffold.add_chapter scaffold.add_exercise scaffold.take_over
        transaction.finish_changes transaction._move upgrade._add_marks
    """,
    "it has checked that the path is free or labkit's, or moved it to the trash": """
        cleanup.remove_drill files.clear_directory hand_in._write learner_copy._remove_if_untouched
        learner_copy._follow_rename
        repeat._copy_missing
        runner.run runner.write scaffold._create
        supervised._build supervised.finish
        lab_trash._replace redirect_file._remove_abandoned redirect_file.move_redirect_file
    """,
    "the user asked for this file": """
        capture._open_output locked_images.renew_lock output_file.output_file
        output_file.write_output project_handlers._respond_with_file
    """,
}


def functions_that_write(path):
    text = path.read_text()
    lines = {text.count("\n", 0, match.start()) + 1 for match in DESTRUCTIVE.finditer(text)}
    for statement in ast.parse(text).body if lines else ():
        for node in statement.body if isinstance(statement, ast.ClassDef) else [statement]:
            is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
            if is_function and any(node.lineno < line <= node.end_lineno for line in lines):
                yield f"{path.stem}.{node.name}"


def test_no_other_function_replaces_or_deletes_a_path():
    allowed = " ".join(ALLOWED.values()).split()
    direct = []
    for path in sorted(SOURCE.rglob("*.py")):
        if EXEMPT_PACKAGES.isdisjoint(path.relative_to(SOURCE).parts):
            direct += [name for name in functions_that_write(path) if name not in allowed]
    assert not direct, f"use WrittenFiles, or give the reason in ALLOWED: {' '.join(direct)}"


def test_a_reset_knows_each_name_in_the_labs_directories():
    source = "".join(path.read_text() for path in SOURCE.rglob("*.py"))
    for attribute, layout in (("home", HOME), ("run", RUN)):
        known = set(re.split(r"/\S*|[:\s]", f"{layout.claimed} {layout.unmistakable}"))
        used = set()
        for prefix in ("paths", r"from_environment\(\)"):
            used.update(re.findall(rf'{prefix}\.{attribute} / "([^"/]+)', source))
        assert used
        assert not used - known - set(LEARNERS_FILES), "add it to labkit/base/lab/lab_files.py"
